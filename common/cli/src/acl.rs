//! Access control lists as people read and write them.

use daos_common::acl::{Acl, Principal, perm};
use daos_common::{Der, Error, Result};
use std::path::Path;

/// What a list is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource {
    /// A pool.
    Pool,
    /// A container.
    Container,
}

impl Resource {
    /// The permissions that have an effect on it, and those in words.
    fn permissions(self) -> (u64, &'static str) {
        match self {
            Resource::Pool => (perm::POOL_ALL, "a pool has only r, w, c, d and t"),
            Resource::Container => (perm::CONT_ALL, "a container has only r, w, d, t, T, a, A and o"),
        }
    }
}

/// A list in the form of a file; `verbose` puts each entry in words, too.
pub fn text(owner: &str, group: &str, entries: &[String], verbose: bool) -> String {
    let mut lines: Vec<String> = [("Owner", owner), ("Owner Group", group)]
        .into_iter()
        .filter(|(_, name)| !name.is_empty())
        .map(|(title, name)| format!("# {title}: {name}"))
        .collect();
    lines.push("# Entries:".into());
    lines.extend(entries.is_empty().then(|| "#   None".into()));
    for entry in entries {
        lines.extend(verbose.then(|| format!("# {}", explain(entry))));
        lines.push(entry.clone());
    }
    lines.join("\n") + "\n"
}

/// An entry in words.
fn explain(entry: &str) -> String {
    let fields: Vec<&str> = entry.split(':').collect();
    let [types, flags, principal, permissions] = fields[..] else { return "not understood".into() };
    let words = |letters: &str, table: &[(char, &'static str)]| {
        let words: Vec<&str> =
            letters.chars().map(|c| table.iter().find(|(l, _)| *l == c).map_or("?", |w| w.1)).collect();
        words.join("/")
    };
    let types = words(types, &[('A', "Allow"), ('U', "Audit"), ('L', "Alarm")]);
    let flags = words(flags, &[('G', "Group"), ('P', "Pool-Inherit"), ('S', "Success"), ('F', "Failure")]);
    let permissions = words(
        permissions,
        &[
            ('r', "Read"),
            ('w', "Write"),
            ('c', "Create-Cont"),
            ('d', "Destroy-Cont"),
            ('t', "Get-Prop"),
            ('T', "Set-Prop"),
            ('a', "Get-ACL"),
            ('A', "Set-ACL"),
            ('o', "Set-Owner"),
        ],
    );
    let permissions = if permissions.is_empty() { "No-Access".into() } else { permissions };
    let principal = match principal {
        "OWNER@" => "Owner",
        "GROUP@" => "Owner-Group",
        "EVERYONE@" => "Everyone",
        name => name,
    };
    format!("{types}:{flags}:{principal}:{permissions}")
}

/// Reads a file with one entry a line.
///
/// # Errors
/// What the file system says, and as [`parse`]; all name the file.
pub fn read(path: &Path, resource: Resource) -> Result<Acl> {
    let acl = daos_proto::text_file::read(path).and_then(|text| parse(&text, resource));
    acl.map_err(|error| error.at(format!("ACL file {}", path.display())))
}

/// Entries as people type them: spaces around the fields and comments behind them don't count.
///
/// # Errors
/// `INVAL` naming the line that is wrong; also for no entry at all, which is what a failed export leaves.
pub fn parse(text: &str, resource: Resource) -> Result<Acl> {
    let tidy = |line: &str| {
        let entry = line.split(" #").next().unwrap_or(line);
        entry.split(':').map(str::trim).collect::<Vec<_>>().join(":")
    };
    let acl = Acl::parse(&text.lines().map(tidy).collect::<Vec<_>>().join("\n"))?;
    if acl.entries().is_empty() {
        return Err(Der::INVAL.err("there is no entry in it; to remove entries, use delete-acl"));
    }
    for entry in acl.entries() {
        let (name, special) = (entry.principal.name(), entry.principal.name().to_ascii_uppercase());
        if special != name && Principal::parse(&special).is_ok() {
            crate::warn(&format!("{name} is taken for an account of that name; the special principal is {special}"));
        }
        let (effective, which) = resource.permissions();
        if entry.allow & !effective != 0 {
            crate::warn(&format!("some permissions of {name} have no effect: {which}"));
        }
    }
    Ok(acl)
}

/// Writes a text file; one that is there is overwritten only with `force`.
///
/// # Errors
/// `EXIST`, and what the file system says, with the path.
pub fn write(path: &Path, text: &str, force: bool) -> Result<()> {
    let mut options = std::fs::File::options();
    options.write(true).create(true).truncate(true);
    if !force {
        options.create_new(true);
    }
    let place = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::AlreadyExists => {
            Der::EXIST.err(format!("file {} exists: give -f to overwrite it", path.display()))
        }
        _ => Error::from(error).at(path.display()),
    };
    let mut file = options.open(path).map_err(place)?;
    std::io::Write::write_all(&mut file, text.as_bytes()).map_err(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: spaces and comments change nothing, and a list without entries is refused.
    #[test]
    fn as_typed() {
        let parse = |text| parse(text, Resource::Pool);
        let typed = parse("# mine\n A : : joe@ : rw  # reads and writes\n\nA:G:\tGROUP@:r\t\n").unwrap();
        assert_eq!(typed.to_texts().unwrap(), ["A::joe@:rw", "A:G:GROUP@:r"]);
        for empty in ["", "\n\n", "# Entries:\n#   None\n"] {
            assert!(parse(empty).unwrap_err().message().contains("no entry"));
        }
        assert!(parse("A::joe@:rw\na::ann@:RW").unwrap_err().message().starts_with("line 2"));
        let message = parse("A::bob:rw").unwrap_err().message().to_owned();
        assert!(message.ends_with(r#""A::bob:rw": principal "bob" has not the form name@[domain]"#), "{message}");
    }
}
