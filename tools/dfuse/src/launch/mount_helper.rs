//! `mount.daos`: dfuse under the name by which mount(8), systemd and autofs start it for the type `daos`.
//!
//! `mount.daos SOURCE MOUNTPOINT [-sfnv] [-o OPTIONS]`, where the source is `POOL/CONTAINER` or `POOL`. Slashes and autofs's colon may
//! stand before it.

use daos_common::{Der, Error, Result};
use rustix::mount::MountFlags;
use std::ffi::OsString;
use std::fs::File;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

/// What mount(8) reports as a failure to mount.
pub const FAILURE: u8 = 32;

/// Whether the program was started by that name.
pub fn is_called(program: &OsString) -> bool {
    Path::new(program).file_name().is_some_and(|name| name == "mount.daos")
}

/// What a call of the helper asks for.
#[derive(PartialEq, Eq, Debug)]
pub enum Call {
    /// A mount, by dfuse with these arguments.
    Mount(Vec<OsString>),
    /// Other flags for a mount point.
    Remount(PathBuf, MountFlags),
    /// Nothing: it is only to pretend (`-f`).
    Nothing,
}

/// Changes the flags that the kernel keeps of a mount.
///
/// # Errors
/// `NO_PERM`: it is to be writable, and was mounted read-only; what the kernel says.
pub fn remount(mountpoint: &Path, flags: MountFlags) -> Result<()> {
    let change = || {
        if !flags.contains(MountFlags::RDONLY) && daos_api::dfuse::is_read_only(File::open(mountpoint)?.as_fd())? {
            return Err(Der::NO_PERM.err("it was mounted read-only: unmount it, and mount it again with rw"));
        }
        Ok(rustix::mount::mount_remount(mountpoint, flags, "").map_err(std::io::Error::from)?)
    };
    change().map_err(|error: Error| error.at(format!("remounting {}", mountpoint.display())))
}

/// Reads the arguments of a mount helper.
///
/// # Errors
/// `INVAL`.
pub fn translate(arguments: &[OsString]) -> Result<Call> {
    let wrong =
        |what: &str| Der::INVAL.err(format!("{what}; usage: mount -t daos [-o OPTIONS] POOL[/CONTAINER] MOUNTPOINT"));
    let [source, mountpoint, flags @ ..] = arguments else { return Err(wrong("source or mount point is missing")) };
    let source = source.to_str().ok_or_else(|| wrong("the source is no text"))?;
    let mut translated: Vec<OsString> = vec!["dfuse".into(), "--mountpoint".into(), mountpoint.clone()];
    let names: Vec<_> = source.trim_start_matches([':', '/']).trim_end_matches('/').split('/').collect();
    if names.len() > 2 || names.contains(&"") || source.contains(',') {
        return Err(wrong(&format!("{source:?} names no pool or container")));
    }
    translated
        .extend(["--pool=", "--container="].iter().zip(names).map(|(option, name)| format!("{option}{name}").into()));
    // What root mounts for the system is for all its users.
    translated.extend(["-o".into(), format!("fsname={source},multi_user").into()]);
    let (mut flags, mut is_fake) = (flags.iter(), false);
    while let Some(flag) = flags.next() {
        match flag.to_str().and_then(|flag| flag.strip_prefix('-')) {
            Some("o") => {
                translated.extend(["-o".into(), flags.next().ok_or_else(|| wrong("-o has no value"))?.clone()])
            }
            Some(letters) if !letters.is_empty() && letters.chars().all(|letter| "sfnv".contains(letter)) => {
                is_fake |= letters.contains('f')
            }
            _ => return Err(wrong(&format!("{} is not supported", flag.display()))),
        }
    }
    // Last, since the first value counts. At boot the servers may come later, and systemd gives a mount 90 seconds.
    translated.extend(["-o".into(), "mount_timeout=60".into()]);
    let lists = || translated.windows(2).filter(|pair| pair[0] == "-o").map(|pair| pair[1].to_string_lossy());
    let has = |option: &str| lists().any(|list| list.split(',').any(|item| item == option));
    if is_fake {
        return Ok(Call::Nothing);
    } else if !has("remount") {
        return Ok(Call::Mount(translated));
    }
    let mut flags = MountFlags::NOSUID | MountFlags::NODEV;
    flags.set(MountFlags::RDONLY, has("ro"));
    flags.set(MountFlags::NOEXEC, has("noexec"));
    Ok(Call::Remount(mountpoint.into(), flags))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::launch::options::{Options, Wanted};
    use clap::Parser;

    fn options(line: &str) -> Result<Option<Options>> {
        match translate(&line.split(' ').map(OsString::from).collect::<Vec<_>>())? {
            Call::Mount(arguments) => Ok(Some(Options::parse_from(arguments))),
            Call::Remount(..) | Call::Nothing => Ok(None),
        }
    }

    /// Aim: the forms in which mount(8) and autofs call a helper.
    #[test]
    fn calls() {
        for source in ["tank/home", ":/tank/home", ":tank/home/"] {
            let found = options(&format!("{source} /mnt -sn -o ro,wb_cache,sys_name=other,_netdev")).unwrap().unwrap();
            assert_eq!(found.wanted().unwrap(), Wanted::Container("tank".into(), "home".into()));
            assert_eq!((found.source(), found.system()), (source.to_owned(), Some("other".to_owned())));
            assert!(
                found.multi_user()
                    && found.read_only()
                    && found.write_back()
                    && found.unknown_mount_options().count() == 0
            );
        }
        assert_eq!(options("tank /mnt").unwrap().unwrap().wanted().unwrap(), Wanted::Pool("tank".into()));
        let timeout = |line| options(line).unwrap().unwrap().mount_timeout().ok().map(|it| it.as_secs());
        let lines = ["tank /mnt", "tank /mnt -o mount_timeout=0", "tank /mnt -o mount_timeout=1m"];
        assert_eq!(lines.map(timeout), [Some(60), Some(0), None]);
        assert!(options("tank /mnt -f").unwrap().is_none());
        for wrong in ["tank", "a/b/c /mnt", "/ /mnt", "tank /mnt -N 1", "tank /mnt -o"] {
            assert!(options(wrong).is_err(), "{wrong}");
        }
    }
}
