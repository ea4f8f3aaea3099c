//! The kernel's mount table, and bind mounts. Nothing here sends a request to dfuse, so it works while DAOS doesn't.

use crate::base::calls::Answer;
use crate::base::volume::{Restrictions, VolumeId};
use rustix::mount::{MountFlags, UnmountFlags, mount_bind, mount_remount, unmount};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};
use tonic::Status;
use uuid::Uuid;

const FILE_SYSTEM: &[u8] = b"fuse.daos";

/// A line of the mount table.
#[derive(PartialEq, Eq, Debug)]
pub struct Mount {
    /// `MAJOR:MINOR`, which tells one dfuse from another.
    pub device: String,
    /// Of this mount alone.
    pub restrictions: Restrictions,
    /// Where it is.
    pub point: PathBuf,
    /// It shows the root of its file system, unlike the kubelet's mount for a `subPath`.
    pub is_whole: bool,
    /// The volume ID, for the driver's mounts.
    source: String,
    is_dfuse: bool,
}

impl Mount {
    /// The topmost mount at a path from [`resolve`].
    pub fn at(path: &Path) -> Answer<Option<Mount>> {
        Ok(Mount::all()?.into_iter().rfind(|mount| mount.point == path))
    }

    /// The whole table, the oldest first.
    pub fn all() -> Answer<Vec<Mount>> {
        let table = Path::new("/proc/self/mountinfo");
        let lines = std::fs::read(table).map_err(|error| failed("reading", table, error))?;
        Ok(lines.split(|byte| *byte == b'\n').filter_map(Mount::parse).collect())
    }

    /// As [`Mount::at`], for a path where nothing but this volume belongs.
    ///
    /// # Errors
    /// ALREADY_EXISTS: something else is mounted there.
    pub fn of(volume: &VolumeId, path: &Path) -> Answer<Option<Mount>> {
        match Mount::at(path)? {
            Some(other) if !other.shows(volume) => {
                let why = format!("{:?} is mounted at {path:?}, and is left alone: unmount it first", other.source);
                Err(Status::already_exists(why))
            }
            found => Ok(found),
        }
    }

    /// Whether it is a mount of this volume, alive or not.
    pub fn shows(&self, volume: &VolumeId) -> bool {
        self.is_dfuse && self.source == volume.to_string()
    }

    /// proc_pid_mountinfo(5) has the format.
    fn parse(line: &[u8]) -> Option<Mount> {
        let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        let [_, _, device, root, point, options, rest @ ..] = &fields[..] else { return None };
        let mut described = rest.iter().skip_while(|field| **field != b"-").skip(1);
        let (file_system, source) = (described.next()?, described.next()?);
        let has = |option: &[u8]| options.split(|byte| *byte == b',').any(|it| it == option);
        Some(Mount {
            device: String::from_utf8_lossy(device).into_owned(),
            restrictions: Restrictions { read_only: has(b"ro"), no_exec: has(b"noexec") },
            point: OsString::from_vec(unescape(point)).into(),
            is_whole: *root == b"/",
            source: String::from_utf8_lossy(&unescape(source)).into_owned(),
            is_dfuse: *file_system == FILE_SYSTEM,
        })
    }
}

fn unescape(mut field: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(field.len());
    loop {
        let (byte, rest) = match field {
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', rest @ ..] => {
                ((a - b'0') << 6 | (b - b'0') << 3 | (c - b'0'), rest)
            }
            [byte, rest @ ..] => (*byte, rest),
            [] => return plain,
        };
        plain.push(byte);
        field = rest;
    }
}

/// Checks a path of a request.
///
/// # Errors
/// INVALID_ARGUMENT: it isn't absolute, or has `..` or NUL.
pub fn check_path(what: &str, text: &str) -> Answer<PathBuf> {
    let path = PathBuf::from(text);
    let is_plain = path.components().all(|part| part != Component::ParentDir) && !text.contains('\0');
    if !(path.is_absolute() && is_plain && path.file_name().is_some()) {
        return Err(Status::invalid_argument(format!("the {what} must be an absolute path, not {text:.300?}")));
    }
    Ok(path)
}

/// A path as the mount table has it: without symlinks above its last name, which isn't looked at.
pub fn resolve(path: &Path) -> Answer<PathBuf> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else { return Ok(path.to_owned()) };
    match parent.canonicalize() {
        Ok(parent) => Ok(parent.join(name)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(path.to_owned()),
        Err(error) => Err(failed("looking up", parent, error)),
    }
}

/// Makes a mount point where nothing is mounted, unless it is there.
pub fn make_directory(path: &Path) -> Answer<()> {
    match std::fs::create_dir(path) {
        Err(_) if path.symlink_metadata().is_ok_and(|found| found.is_dir()) => Ok(()),
        made => made.map_err(|error| failed("making the directory", path, error)),
    }
}

/// Removes a mount point if it is there. One with files in it stays, and that is an error.
pub fn remove_directory(path: &Path) -> Answer<()> {
    match std::fs::remove_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(|error| failed("removing the directory", path, error)),
    }
}

/// As [`bind`], of the mount with this device. Another process may remove that at any time, which leaves the bare directory.
///
/// # Errors
/// ABORTED: so it was.
pub fn bind_device(source: &Path, device: &str, target: &Path, restrictions: Restrictions) -> Answer<()> {
    bind(source, target, restrictions)?;
    if Mount::at(target)?.is_some_and(|bound| bound.device == device) {
        return Ok(());
    }
    detach(target)?;
    Err(Status::aborted("its mount on this node was replaced meanwhile; try again"))
}

/// Shows a mount at another place too.
///
/// A remount doesn't propagate to other mount namespaces, such as the kubelet's, but a bind mount takes its source's flags along. So
/// they are set on a scratch mount, and the target is never without them.
fn bind(source: &Path, target: &Path, restrictions: Restrictions) -> Answer<()> {
    let bind = |from: &Path, to: &Path| mount_bind(from, to).map_err(|errno| failed("mounting on", to, errno.into()));
    if restrictions == Restrictions::default() {
        return bind(source, target);
    }
    let mut flags = MountFlags::BIND | MountFlags::NOSUID | MountFlags::NODEV;
    flags.set(MountFlags::RDONLY, restrictions.read_only);
    flags.set(MountFlags::NOEXEC, restrictions.no_exec);
    let scratch = std::env::temp_dir().join(format!("daos_csi.{}", Uuid::new_v4()));
    make_directory(&scratch)?;
    let bound = bind(source, &scratch).and_then(|()| {
        let restricted =
            mount_remount(&scratch, flags, "").map_err(|errno| failed("remounting", &scratch, errno.into()));
        restricted.and_then(|()| bind(&scratch, target)).and(detach(&scratch))
    });
    bound.and(remove_directory(&scratch))
}

/// Unmounts, also what is in use. dfuse ends by itself when its last mount is gone and its last file closed.
pub fn detach(path: &Path) -> Answer<()> {
    unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW)
        .map_err(|errno| failed("unmounting", path, errno.into()))
}

/// Unmounts a volume from a path, if it is there.
///
/// # Errors
/// FAILED_PRECONDITION: something else is mounted there.
pub fn detach_volume(volume: &VolumeId, path: &Path) -> Answer<()> {
    let as_precondition = |status: Status| match status.code() {
        tonic::Code::AlreadyExists => Status::failed_precondition(status.message()),
        _ => status,
    };
    while Mount::of(volume, path).map_err(as_precondition)?.is_some() {
        detach(path)?;
    }
    Ok(())
}

/// The status for a failed system call.
pub fn failed(doing: &str, path: &Path, error: std::io::Error) -> Status {
    let remedy = if error.kind() == ErrorKind::PermissionDenied { "; the driver must run privileged" } else { "" };
    Status::internal(format!("{doing} {path:?}: {error}{remedy}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: lines with and without optional fields are read, escapes are undone, and broken lines are none.
    #[test]
    fn mount_table() {
        let volume = VolumeId::parse("tank/home").unwrap();
        let line = br"9 8 0:55 / /a\040b\134\4 ro,nosuid shared:7 master:1 - fuse.daos tank/home rw,user_id=0";
        let mount = Mount::parse(line).unwrap();
        assert_eq!((mount.device.as_str(), mount.point.to_str()), ("0:55", Some(r"/a b\\4")));
        assert_eq!(mount.restrictions, Restrictions { read_only: true, no_exec: false });
        assert!(mount.shows(&volume));
        assert!(!Mount::parse(b"9 8 0:55 / /a rw - tmpfs tank/home rw").unwrap().shows(&volume));
        assert!(!Mount::parse(b"9 8 0:55 / /a rw - fuse.daos tank/other rw").unwrap().shows(&volume));
        assert_eq!(Mount::parse(b"9 8 0:55 / /a rw shared:7"), None);
        assert_eq!(Mount::parse(b""), None);
    }
}
