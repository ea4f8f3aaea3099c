//! What the environment and the mount table say: which paths are ours, and whether this program is to be left alone.

use crate::Library;
use std::ffi::{CString, OsStr};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Component, Path, PathBuf};
use std::sync::OnceLock;

/// The variable that hands the descriptor of the session's file to the next program.
pub const SESSION_VARIABLE: &str = "D_IL_SESSION";
/// The variable that hands a working directory in the container to the next program.
pub const DIRECTORY_VARIABLE: &str = "D_IL_DIRECTORY";

/// Programs that gain nothing on a dfuse mount, which serves them, too: they are over before a connection is up.
/// (`D_IL_NO_BYPASS=1` takes them in.) Where there is no dfuse, they need us.
const LEFT_TO_DFUSE: &str = "arch as awk basename bc cal cat chmod chown clang clear cmake cmake3 cp cpp daos daos_agent \
    daos_engine daos_server df dfuse dmg expr f77 f90 f95 file gawk gcc gfortran gmake go gofmt grep g++ head link ln ls \
    kill m4 make mkdir mktemp mv nasm yasm nm numactl patchelf ping pkg-config ps pwd ranlib readelf readlink rename rm \
    rmdir rpm sed seq size sleep sort ssh stat strace strip su sudo tail tee telnet time top touch tr truncate uname vi \
    vim whoami yes";
/// Scripts of the same kind, by interpreter.
const SCRIPTS_LEFT_TO_DFUSE: [(&[&str], &str); 2] = [
    (&["bash", "sh"], "autoconf configure libtool libtoolize lsb_release"),
    (&["python", "python3"], "scons scons-3 dnf dnf-3 meson"),
];
/// DAOS's own programs: they work for everybody else's file system.
const NEVER: [&str; 5] = ["daos_server", "daos_engine", "daos_agent", "dfuse", "dmg"];
/// Most event queues, as upstream has it.
const QUEUES_MAX: i64 = 64;

/// The container that is served without a mount.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Standalone {
    /// The directory that stands for it: absolute, without symlinks, dots or a slash at the end.
    pub point: Vec<u8>,
    /// Label or UUID.
    pub pool: String,
    /// Label or UUID.
    pub container: String,
}

/// All that was found at the start.
#[derive(Debug)]
pub struct Settings {
    /// Which library this is.
    pub library: Library,
    /// Device numbers of the dfuse mounts whose files are read and written directly.
    pub mounts: Vec<(u32, u32)>,
    /// The container without a mount.
    pub standalone: Option<Standalone>,
    /// A summary is printed at the end, and libioil tells of so many calls of each kind (`D_IL_REPORT`).
    pub report: Option<u64>,
    /// Threads share so many event queues, each with its network endpoint, instead of having an endpoint each (`D_IL_MAX_EQ`).
    pub queues: Option<usize>,
    /// `NAME=VALUE` of what a program must get that is started without it.
    pub keep: Vec<CString>,
}

static SETTINGS: OnceLock<Settings> = OnceLock::new();

/// The settings; those of a program left alone before they are read.
pub fn get() -> &'static Settings {
    static NONE: Settings = Settings {
        library: Library::Pil4dfs,
        mounts: Vec::new(),
        standalone: None,
        report: None,
        queues: None,
        keep: Vec::new(),
    };
    SETTINGS.get().unwrap_or(&NONE)
}

/// Reads them; `None` when there is nothing to do in this program.
///
/// # Errors
/// What is wrong with a variable.
pub fn read(
    library: Library,
    program: &[u8],
    first_argument: Option<&[u8]>,
) -> Result<Option<&'static Settings>, String> {
    let (program, is_pil4dfs) = (base_name(program), library == Library::Pil4dfs);
    let script = first_argument.map(base_name).unwrap_or_default();
    let bypass = std::env::var_os("D_IL_BYPASS_LIST").unwrap_or_default();
    let may_bypass = is_pil4dfs && !is_set("D_IL_NO_BYPASS");
    let listed = |name: &[u8]| !name.is_empty() && bypass.as_bytes().split(|byte| *byte == b':').any(|one| one == name);
    if in_list(&NEVER.join(" "), program) || may_bypass && (listed(program) || runs_script(program) && listed(script)) {
        return Ok(None);
    }
    let table = dfuse_mounts(&std::fs::read("/proc/self/mountinfo").unwrap_or_default());
    let standalone = if is_pil4dfs { from_environment()? } else { None };
    let standalone = standalone.filter(|wanted| !table.iter().any(|(_, point)| *point == wanted.point));
    let mounts: Vec<_> = match may_bypass && is_left_to_dfuse(program, script) {
        true => Vec::new(),
        false => table.into_iter().map(|(device, _)| device).collect(),
    };
    if mounts.is_empty() && standalone.is_none() {
        return Ok(None);
    }
    let is_kept = is_pil4dfs && std::env::var_os("D_IL_ENFORCE_EXEC_ENV").is_none_or(|value| is_true(&value));
    let keep = if is_kept { environment_to_keep() } else { Vec::new() };
    let report = match library {
        Library::Ioil => number("D_IL_REPORT")?.map(|count| u64::try_from(count).unwrap_or(u64::MAX)),
        Library::Pil4dfs => is_set("D_IL_REPORT").then_some(0),
    };
    let queues = number("D_IL_MAX_EQ")?.map(|count| count.clamp(1, QUEUES_MAX) as usize);
    Ok(Some(SETTINGS.get_or_init(|| Settings { library, mounts, standalone, report, queues, keep })))
}

fn number(name: &str) -> Result<Option<i64>, String> {
    let Some(value) = std::env::var_os(name).filter(|value| !value.is_empty()) else { return Ok(None) };
    value
        .to_str()
        .and_then(|text| text.parse().ok())
        .map(Some)
        .ok_or_else(|| format!("{name}={value:?} is not a number"))
}

fn from_environment() -> Result<Option<Standalone>, String> {
    let Some(point) = std::env::var_os("D_IL_MOUNT_POINT").map(PathBuf::from) else { return Ok(None) };
    let text = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let (Some(pool), Some(container)) = (text("D_IL_POOL"), text("D_IL_CONTAINER")) else {
        return Err("D_IL_MOUNT_POINT needs D_IL_POOL and D_IL_CONTAINER".into());
    };
    // Symlinks are resolved in as much of it as exists.
    let resolved = |above: &Path| Some(above.canonicalize().ok()?.join(point.strip_prefix(above).ok()?));
    let real: PathBuf = point.ancestors().find_map(resolved).unwrap_or_default().components().collect();
    if !point.is_absolute() || real.parent().is_none() || real.components().any(|name| name == Component::ParentDir) {
        return Err(format!("D_IL_MOUNT_POINT={point:?} must be an absolute path below /"));
    }
    Ok(Some(Standalone { point: real.into_os_string().into_vec(), pool, container }))
}

/// Device number and mount point of each dfuse mount in a mount table.
fn dfuse_mounts(table: &[u8]) -> Vec<((u32, u32), Vec<u8>)> {
    let mount = |line: &[u8]| {
        let mut fields = line.split(|byte| *byte == b' ');
        let (major, minor) = std::str::from_utf8(fields.nth(2)?).ok()?.split_once(':')?;
        let (device, point) = ((major.parse().ok()?, minor.parse().ok()?), fields.nth(1)?);
        (fields.skip_while(|field| *field != b"-").nth(1)? == b"fuse.daos").then(|| (device, unescaped(point)))
    };
    table.split(|byte| *byte == b'\n').filter_map(mount).collect()
}

/// A mount table writes some bytes as `\ooo`.
fn unescaped(field: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(field.len());
    let mut rest = field;
    while let [first, tail @ ..] = rest {
        match rest {
            [b'\\', a @ b'0'..=b'3', b @ b'0'..=b'7', c @ b'0'..=b'7', behind @ ..] => {
                out.push((a - b'0') * 64 + (b - b'0') * 8 + (c - b'0'));
                rest = behind;
            }
            _ => {
                out.push(*first);
                rest = tail;
            }
        }
    }
    out
}

fn is_left_to_dfuse(program: &[u8], script: &[u8]) -> bool {
    let of_interpreter = |(interpreters, scripts): &(&[&str], &str)| {
        interpreters.iter().any(|name| name.as_bytes() == program) && in_list(scripts, script)
    };
    in_list(LEFT_TO_DFUSE, program) || SCRIPTS_LEFT_TO_DFUSE.iter().any(of_interpreter)
}

fn runs_script(program: &[u8]) -> bool {
    SCRIPTS_LEFT_TO_DFUSE.iter().any(|(interpreters, _)| interpreters.iter().any(|name| name.as_bytes() == program))
}

/// Upstream's list, and what a process needs to find the agent.
fn environment_to_keep() -> Vec<CString> {
    const ALSO: [&str; 6] = ["LD_PRELOAD", "DAOS_AGENT_DRPC_DIR", "D_LOG_FILE", "D_LOG_MASK", "DD_MASK", "DD_SUBSYS"];
    let kept = |name: &OsStr| {
        ![SESSION_VARIABLE, DIRECTORY_VARIABLE].iter().any(|own| name == *own)
            && (name.as_bytes().starts_with(b"D_IL_") || ALSO.iter().any(|one| name == *one))
    };
    let pairs = std::env::vars_os().filter(|(name, _)| kept(name));
    pairs
        .filter_map(|(name, value)| CString::new([name.into_vec(), b"=".to_vec(), value.into_vec()].concat()).ok())
        .collect()
}

fn base_name(path: &[u8]) -> &[u8] {
    path.rsplit(|byte| *byte == b'/').next().unwrap_or_default()
}

fn in_list(list: &str, name: &[u8]) -> bool {
    list.split_ascii_whitespace().any(|one| one.as_bytes() == name)
}

fn is_set(name: &str) -> bool {
    std::env::var_os(name).is_some_and(|value| is_true(&value))
}

fn is_true(value: &OsStr) -> bool {
    !value.is_empty() && value != "0" && !value.eq_ignore_ascii_case("false")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: dfuse's mounts are told from others; escaped bytes come back, and a backslash that escapes nothing stays.
    #[test]
    fn mount_tables() {
        let table = b"5 1 0:40 / /a rw - fuse.sshfs x rw\n6 1 0:41 / /b\\040c rw shared:1 - fuse.daos dfuse rw\n";
        assert_eq!(dfuse_mounts(table), [((0, 41), b"/b c".to_vec())]);
        assert_eq!(unescaped(br"/mnt/a\040b\134c"), br"/mnt/a b\c");
        assert_eq!(unescaped(br"/mnt/a\9"), br"/mnt/a\9");
    }

    /// Aim: programs and scripts that dfuse serves well are told by name.
    #[test]
    fn left_to_dfuse() {
        assert!(is_left_to_dfuse(b"ls", b""));
        assert!(is_left_to_dfuse(b"bash", b"configure"));
        assert!(!is_left_to_dfuse(b"bash", b"job.sh"));
        assert!(!is_left_to_dfuse(b"configure", b"bash"));
    }
}
