//! Access control lists of pools.

use crate::context::{CALL_TIMEOUT, Context};
use clap::Args;
use daos_cli::Outcome;
use daos_cli::acl::Resource;
use daos_common::acl::Principal;
use daos_common::{Error, Result};
use daos_proto::mgmt::{AccessControlList, AclResp, DeleteAclReq, GetAclReq, ModifyAclReq};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// Options of `pool get-acl`.
#[derive(Args)]
pub struct Get {
    /// Label or UUID of the pool
    pool: String,
    /// File to write the list to
    #[arg(short = 'O', long, value_name = "FILE")]
    outfile: Option<PathBuf>,
    /// Overwrite the file if it is there
    #[arg(short = 'f', long)]
    force: bool,
    /// Say what each entry means
    #[arg(short = 'v', long)]
    verbose: bool,
}

/// Options of `pool overwrite-acl`.
#[derive(Args)]
pub struct Overwrite {
    /// Label or UUID of the pool
    pool: String,
    /// File with one entry a line
    #[arg(short = 'a', long, value_name = "FILE")]
    acl_file: PathBuf,
}

/// Options of `pool update-acl`.
#[derive(Args)]
#[command(group(clap::ArgGroup::new("what").required(true)))]
pub struct Update {
    /// Label or UUID of the pool
    pool: String,
    /// File with one entry a line
    #[arg(short = 'a', long, value_name = "FILE", group = "what")]
    acl_file: Option<PathBuf>,
    /// One entry, e.g. A::joe@:rw
    #[arg(short = 'e', long, group = "what")]
    entry: Option<String>,
}

/// Options of `pool delete-acl`.
#[derive(Args)]
pub struct Delete {
    /// Label or UUID of the pool
    pool: String,
    /// Whose entry: u:name@, g:name@, OWNER@, GROUP@ or EVERYONE@
    #[arg(short = 'p', long)]
    principal: String,
}

impl Get {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let request = GetAclReq { sys: context.sys(), id: self.pool, svc_ranks: vec![] };
        let answer = context
            .mgmt("asking for the access control list", CALL_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.pool_get_acl(request).await }
            })
            .await?;
        let acl = list_of(answer, &request.id)?;
        let text = list_text(&acl, self.verbose);
        let text = match &self.outfile {
            None => text,
            Some(path) => {
                daos_cli::acl::write(path, &text, self.force)?;
                format!("Wrote ACL to output file: {}\n", path.display())
            }
        };
        Ok(Outcome::new(list_json(&acl), text))
    }
}

impl Overwrite {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let entries = read_file(&self.acl_file)?;
        let request = ModifyAclReq { sys: context.sys(), id: self.pool, entries, svc_ranks: vec![] };
        let answer = context
            .mgmt("replacing the access control list", CALL_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.pool_overwrite_acl(request).await }
            })
            .await?;
        changed("overwrite", answer, &request.id)
    }
}

impl Update {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let entries = match (&self.acl_file, &self.entry) {
            (Some(path), _) => read_file(path)?,
            (None, entry) => parse_entries(entry.as_deref().unwrap_or_default())?,
        };
        let request = ModifyAclReq { sys: context.sys(), id: self.pool, entries, svc_ranks: vec![] };
        let answer = context
            .mgmt("changing the access control list", CALL_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.pool_update_acl(request).await }
            })
            .await?;
        changed("update", answer, &request.id)
    }
}

impl Delete {
    /// Runs it.
    pub async fn run(self, context: &Context) -> Result<Outcome> {
        let principal = delete_principal(&self.principal)?;
        let request = DeleteAclReq { sys: context.sys(), id: self.pool, principal, svc_ranks: vec![] };
        let answer = context
            .mgmt("changing the access control list", CALL_TIMEOUT, |mut client| {
                let request = request.clone();
                async move { client.pool_delete_acl(request).await }
            })
            .await?;
        changed("delete", answer, &request.id)
    }
}

/// The form of a principal in requests: named users and groups with `u:` or `g:` in front.
fn delete_principal(text: &str) -> Result<String> {
    Ok(match Principal::parse(text)? {
        Principal::User(name) => format!("u:{name}"),
        Principal::Group(name) => format!("g:{name}"),
        special => special.name().to_string(),
    })
}

fn list_of(answer: AclResp, pool: &str) -> Result<AccessControlList> {
    Error::from_status(answer.status, format!("access control list of pool {pool}"))?;
    Ok(answer.acl.unwrap_or_default())
}

fn changed(what: &str, answer: AclResp, pool: &str) -> Result<Outcome> {
    let acl = list_of(answer, pool)?;
    let text = format!("Pool-{what}-ACL command succeeded, ID: {pool}\n{}", list_text(&acl, false));
    Ok(Outcome::new(list_json(&acl), text))
}

fn list_json(acl: &AccessControlList) -> Value {
    json!({ "ACL": {
        "entries": acl.entries, "owner_user": acl.owner_user, "owner_group": acl.owner_group,
    } })
}

fn list_text(acl: &AccessControlList, verbose: bool) -> String {
    daos_cli::acl::text(&acl.owner_user, &acl.owner_group, &acl.entries, verbose)
}

/// The entries of a file.
///
/// # Errors
/// As [`daos_cli::acl::read`].
pub fn read_file(path: &Path) -> Result<Vec<String>> {
    daos_cli::acl::read(path, Resource::Pool)?.to_texts()
}

fn parse_entries(text: &str) -> Result<Vec<String>> {
    daos_cli::acl::parse(text, Resource::Pool)?.to_texts()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what a list prints as is read back as the same list, and each entry is put in words.
    #[test]
    fn print_and_read() {
        let acl = AccessControlList {
            entries: vec!["A::OWNER@:rw".into(), "A:G:GROUP@:rw".into()],
            owner_user: "joe@".into(),
            owner_group: "users@".into(),
        };
        let text = list_text(&acl, true);
        assert!(text.starts_with("# Owner: joe@\n# Owner Group: users@\n# Entries:\n"));
        assert!(
            text.contains("# Allow::Owner:Read/Write\n") && text.contains("# Allow:Group:Owner-Group:Read/Write\n")
        );
        assert_eq!(parse_entries(&text).unwrap(), acl.entries);
        assert_eq!(list_json(&acl)["ACL"]["owner_user"], "joe@");
        assert!(parse_entries("A::OWNER@:rw\nnonsense\n").is_err());
    }

    /// Aim: principals of the command line take their form in requests.
    #[test]
    fn principals() {
        assert_eq!(delete_principal("u:joe").unwrap(), "u:joe@");
        assert_eq!(delete_principal("g:users@").unwrap(), "g:users@");
        assert_eq!(delete_principal("EVERYONE@").unwrap(), "EVERYONE@");
        assert!(delete_principal("joe").is_err());
    }
}
