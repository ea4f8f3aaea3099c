//! `support collect-log`: what dmg, daos_server and daos_agent have in common. Logs, configuration and what commands say are
//! collected in a folder, for others to look at.

use clap::Args;
use daos_common::{Der, Error, Result};
use daos_proto::ctl::CollectLogReq;
use std::fs;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// Commands whose output is collected; no others are run.
pub const SYSTEM_COMMANDS: [&str; 8] =
    ["dmesg", "df -h", "mount", "ps axf", "lspci -D", "sysctl -a", "dpkg -l", "rpm -qa"];
/// How long each may take. `df` waits for every mount, and logs are often collected because one hangs.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

macro_rules! parts {
    ($($name:ident = $number:literal, $doc:literal;)*) => {
        /// What a server can be asked to do (`LogFunction` of a `CollectLogReq`).
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(i32)]
        pub enum Part {
            $(#[doc = $doc] $name = $number,)*
        }

        impl Part {
            /// The part of a number, if there is one.
            pub fn from_number(number: i32) -> Option<Part> {
                match number {
                    $($number => Some(Part::$name),)*
                    _ => None,
                }
            }
        }
    };
}

parts! {
    Configuration = 0, "Its configuration file.";
    System = 1, "What commands say about the machine.";
    Logs = 2, "Its logs and those of its engines.";
    Extra = 3, "A folder that the administrator names.";
    Server = 4, "Version, topology, engines, metrics.";
    Transfer = 11, "Have the collected files fetched.";
    Archive = 12, "Make an archive of them.";
}

/// What is to be collected, and where.
#[derive(Args, Clone, Debug, Default)]
pub struct Collect {
    /// Stop at the first failure
    #[arg(short = 's', long)]
    pub stop_on_error: bool,
    /// Folder to collect in; a new one below the temporary folder without
    #[arg(short = 't', long, value_name = "DIR")]
    pub target_folder: Option<PathBuf>,
    /// Make an archive of the folder, too
    #[arg(short = 'z', long)]
    pub archive: bool,
    /// Collect this folder, too
    #[arg(short = 'c', long, value_name = "DIR")]
    pub extra_logs_dir: Option<PathBuf>,
    /// Lines of logs from this day on, YYYY-MM-DD
    #[arg(short = 'D', long, value_name = "DATE", requires = "end_date")]
    pub start_date: Option<String>,
    /// Lines of logs up to this day, YYYY-MM-DD
    #[arg(short = 'F', long, value_name = "DATE", requires = "start_date")]
    pub end_date: Option<String>,
    /// Time of the first day to begin at, HH:MM:SS
    #[arg(short = 'S', long, value_name = "TIME", requires = "start_date")]
    pub log_start_time: Option<String>,
    /// Time of the last day to end at, HH:MM:SS
    #[arg(short = 'E', long, value_name = "TIME", requires = "end_date")]
    pub log_end_time: Option<String>,
    /// Arguments for the server's file_transfer_exec, which gets the folder then
    #[arg(short = 'T', long, value_name = "ARGS", allow_hyphen_values = true)]
    pub transfer_args: Option<String>,
}

/// Which logs of servers are wanted.
#[derive(Args, Clone, Debug, Default)]
pub struct LogKinds {
    /// Only these logs, and nothing else: admin, control, server (the engines'), by commas
    #[arg(short = 'e', long, value_name = "KINDS")]
    log_type: Option<String>,
}

impl LogKinds {
    /// The `LogCmd` of each kind; `None`: all, and everything else.
    ///
    /// # Errors
    /// `INVAL`: not a kind.
    pub fn chosen(&self) -> Result<Option<Vec<&'static str>>> {
        let kind = |name: &str| match name.trim() {
            "admin" => Ok("HelperLog"),
            "control" => Ok("ControlLog"),
            "server" => Ok("EngineLog"),
            other => Err(Der::INVAL.err(format!("--log-type: {other:?} is not one of admin, control, server"))),
        };
        self.log_type.as_ref().map(|list| list.split(',').map(kind).collect()).transpose()
    }
}

impl Collect {
    /// The folder, made with access for its owner only.
    ///
    /// # Errors
    /// What the file system says.
    pub fn make_folder(&self) -> Result<PathBuf> {
        let seconds =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |since| since.as_secs());
        let fresh = || std::env::temp_dir().join(format!("daos_support_logs_{seconds}_{}", std::process::id()));
        let folder = self.target_folder.clone().unwrap_or_else(fresh);
        let folder = std::path::absolute(&folder).map_err(|error| Error::from(error).at(folder.display()))?;
        make_folder(&folder)?;
        Ok(folder)
    }

    /// The parts of a server that are wanted, each with its `LogCmd`: all, or `kinds` of logs; [`Part::Archive`] is the caller's.
    pub fn parts(&self, kinds: Option<&[&'static str]>) -> Vec<(Part, &'static str)> {
        let mut parts: Vec<_> = match kinds {
            Some(kinds) => kinds.iter().map(|kind| (Part::Logs, *kind)).collect(),
            None => [Part::Configuration, Part::System, Part::Logs, Part::Server].map(|part| (part, "")).to_vec(),
        };
        parts.extend(self.extra_logs_dir.as_ref().map(|_| (Part::Extra, "")));
        parts.extend(self.transfer_args.as_ref().map(|_| (Part::Transfer, "")));
        parts
    }

    /// What a server is asked to collect in `folder`, but for the part.
    pub fn request(&self, folder: &Path) -> CollectLogReq {
        let text = |option: &Option<String>| option.clone().unwrap_or_default();
        CollectLogReq {
            target_folder: folder.display().to_string(),
            extra_logs_dir: self.extra_logs_dir.as_ref().map(|dir| dir.display().to_string()).unwrap_or_default(),
            log_start_date: text(&self.start_date),
            log_end_date: text(&self.end_date),
            log_start_time: text(&self.log_start_time),
            log_end_time: text(&self.log_end_time),
            stop_on_error: self.stop_on_error,
            file_transfer_exec_args: text(&self.transfer_args),
            ..Default::default()
        }
    }

    /// The lines that are wanted.
    ///
    /// # Errors
    /// `INVAL`: not dates or times.
    pub fn period(&self) -> Result<Option<Period>> {
        let text = |option: &Option<String>| option.clone().unwrap_or_default();
        let dates = [&self.start_date, &self.end_date].map(text);
        Period::new(&dates[0], &dates[1], &text(&self.log_start_time), &text(&self.log_end_time))
    }
}

/// Makes a folder that only its owner can read, with those above it.
///
/// # Errors
/// What the file system says.
pub fn make_folder(folder: &Path) -> Result<()> {
    let mut builder = fs::DirBuilder::new();
    std::os::unix::fs::DirBuilderExt::mode(builder.recursive(true), 0o700);
    builder.create(folder).map_err(|error| Error::from(error).at(format!("folder {}", folder.display())))
}

/// A time from which lines of logs are taken; both ends belong to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    /// `YYYY-MM-DD HH:MM:SS`
    start: String,
    end: String,
}

impl Period {
    /// From a day and time to another; empty dates are no period, empty times the whole day.
    ///
    /// # Errors
    /// `INVAL`: only one date, not dates or times, or the end before the start.
    pub fn new(start_date: &str, end_date: &str, start_time: &str, end_time: &str) -> Result<Option<Period>> {
        if [start_date, end_date, start_time, end_time].iter().all(|part| part.is_empty()) {
            return Ok(None);
        }
        let or = |text: &str, whole: &str| if text.is_empty() { whole.to_string() } else { text.to_string() };
        let (from, to) = (or(start_time, "00:00:00"), or(end_time, "23:59:59"));
        for date in [start_date, end_date] {
            if !has_numbers(date, '-', [(4, 9999), (2, 12), (2, 31)]) {
                return Err(
                    Der::INVAL.err(format!("{date:?} is no date such as 2026-12-31; give the first and the last one"))
                );
            }
        }
        for time in [&from, &to] {
            if !has_numbers(time, ':', [(2, 23), (2, 59), (2, 59)]) {
                return Err(Der::INVAL.err(format!("{time:?} is no time such as 23:59:59")));
            }
        }
        let period = Period { start: format!("{start_date} {from}"), end: format!("{end_date} {to}") };
        match period.start <= period.end {
            true => Ok(Some(period)),
            false => {
                Err(Der::INVAL
                    .err(format!("the logs wanted end ({}) before they start ({})", period.end, period.start)))
            }
        }
    }

    /// Whether a line is of it; `None` for one without a time, which belongs to the line before.
    fn has(&self, line: &[u8]) -> Option<bool> {
        let text = String::from_utf8_lossy(&line[..line.len().min(64)]).into_owned();
        // daos_server and daos_agent, also as JSON: 2026-12-31T23:59:59
        let start = text.strip_prefix("{\"timestamp\":\"").unwrap_or(&text);
        let (date, time) = (start.get(..10)?, start.get(11..19));
        if has_numbers(date, '-', [(4, 9999), (2, 12), (2, 31)]) {
            let stamp = format!("{date} {}", time?);
            return Some(self.start <= stamp && stamp <= self.end);
        }
        // Engines and clients say no year: 12/31-23:59:59
        let (date, time) = (start.get(..5)?, start.get(6..14)?);
        if !date.contains('/') || !has_numbers(time, ':', [(2, 23), (2, 59), (2, 59)]) {
            return None;
        }
        let years = [&self.start[..4], &self.end[..4]];
        let stamps = years.map(|year| format!("{year}-{} {time}", date.replace('/', "-")));
        Some(stamps.iter().any(|stamp| self.start <= *stamp && *stamp <= self.end))
    }
}

/// Whether a text has three numbers of so many digits, up to so much.
fn has_numbers(text: &str, divider: char, parts: [(usize, u32); 3]) -> bool {
    let words: Vec<&str> = text.split(divider).collect();
    let fits = |(word, (digits, most)): (&&str, &(usize, u32))| {
        word.len() == *digits
            && word.bytes().all(|byte| byte.is_ascii_digit())
            && word.parse::<u32>().is_ok_and(|n| n <= *most)
    };
    words.len() == parts.len() && words.iter().zip(&parts).all(fits)
}

/// Copies a log and what was rotated out of it (files whose names go on) into a folder: all lines, or those of a period.
///
/// # Errors
/// `NONEXIST`: there is none; what the file system says.
pub fn copy_logs(log: &Path, folder: &Path, period: Option<&Period>) -> Result<()> {
    let place = |path: &Path| format!("log {}", path.display());
    let (Some(parent), Some(name)) = (log.parent(), log.file_name().and_then(|name| name.to_str())) else {
        return Err(Der::INVAL.err(format!("{} is no file", place(log))));
    };
    let entries = fs::read_dir(parent).map_err(|error| Error::from(error).at(place(log)))?;
    let is_it =
        |path: &PathBuf| path.file_name().is_some_and(|it| it.to_string_lossy().starts_with(name)) && path.is_file();
    let found: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).filter(is_it).collect();
    if found.is_empty() {
        return Err(Der::NONEXIST.err(format!("{} doesn't exist", place(log))));
    }
    make_folder(folder)?;
    for path in found {
        let to = folder.join(path.file_name().unwrap_or_default());
        copy_lines(&path, &to, period).map_err(|error| Error::from(error).at(place(&path)))?;
    }
    Ok(())
}

fn copy_lines(from: &Path, to: &Path, period: Option<&Period>) -> std::io::Result<()> {
    let Some(period) = period else { return fs::copy(from, to).map(drop) };
    let (mut from, mut to) = (BufReader::new(fs::File::open(from)?), BufWriter::new(fs::File::create(to)?));
    let (mut line, mut is_wanted) = (Vec::new(), false);
    while from.read_until(b'\n', &mut line)? > 0 {
        is_wanted = period.has(&line).unwrap_or(is_wanted);
        if is_wanted {
            to.write_all(&line)?;
        }
        line.clear();
    }
    to.flush()
}

/// Copies the files below a folder, and the folders; links and other things are left out.
///
/// # Errors
/// `INVAL`: into itself; what the file system says.
pub fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    if to.starts_with(from) {
        return Err(Der::INVAL.err(format!("{} can't be copied into itself", from.display())));
    }
    let place = |error: std::io::Error| Error::from(error).at(from.display());
    make_folder(to)?;
    for entry in fs::read_dir(from).map_err(place)? {
        let entry = entry.map_err(place)?;
        let (kind, to) = (entry.file_type().map_err(place)?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy_folder(&entry.path(), &to)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), to).map_err(|error| Error::from(error).at(entry.path().display()))?;
        }
    }
    Ok(())
}

/// Writes a command's output to a file named after it. If it isn't installed or times out, the file says so.
///
/// # Errors
/// What the file system says.
pub fn keep_output(line: &str, folder: &Path) -> Result<()> {
    keep_output_within(line, folder, COMMAND_TIMEOUT)
}

fn keep_output_within(line: &str, folder: &Path, timeout: Duration) -> Result<()> {
    make_folder(folder)?;
    let path = folder.join(line.replace(" -", "_").replace(' ', "_"));
    let kept = fs::File::create(&path).and_then(|mut file| match run_into(line, &file, timeout) {
        Ok(()) => Ok(()),
        Err(error) => writeln!(file, "{line}: {error}"),
    });
    kept.map_err(|error| Error::from(error).at(path.display()))
}

fn run_into(line: &str, file: &fs::File, timeout: Duration) -> io::Result<()> {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    let mut child =
        command.args(words).stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file.try_clone()?).spawn()?;
    let deadline = Instant::now() + timeout;
    while child.try_wait()?.is_none() {
        if Instant::now() >= deadline {
            child.kill()?;
            // A process that waits for a hung file system may outlive the signal.
            std::thread::Builder::new().spawn(move || child.wait())?;
            return Err(io::Error::other(format!("killed after {} s; a mount may hang", timeout.as_secs())));
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Writes a file.
///
/// # Errors
/// What the file system says.
pub fn keep(name: &str, content: &[u8], folder: &Path) -> Result<()> {
    make_folder(folder)?;
    let path = folder.join(name);
    fs::write(&path, content).map_err(|error| Error::from(error).at(path.display()))
}

/// Makes `FOLDER.tar.gz` of a folder.
///
/// # Errors
/// `NONEXIST`: there is no `tar`; `IO`: what it says.
pub fn archive(folder: &Path) -> Result<PathBuf> {
    let (Some(parent), Some(name)) = (folder.parent(), folder.file_name()) else {
        return Err(Der::INVAL.err(format!("{} can't be archived", folder.display())));
    };
    let path = parent.join(format!("{}.tar.gz", name.to_string_lossy()));
    let mut tar = Command::new("tar");
    tar.arg("-C").arg(parent).arg("-czf").arg(&path).arg(name).stdin(Stdio::null());
    let output = tar.output().map_err(|error| Error::from(error).at("tar, which makes archives"))?;
    match output.status.success() {
        true => Ok(path),
        false => {
            Err(Der::IO.err(format!("archive {}: {}", path.display(), String::from_utf8_lossy(&output.stderr).trim())))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: of a log and its older part, the lines of a period are taken, with those that have no time; of both kinds of logs.
    #[test]
    fn lines_of_a_period() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("a.log");
        fs::write(
            &log,
            "2026-12-30T10:00:00.1Z old\n2026-12-31T23:00:00.1Z wanted\n  more\n2027-01-02T00:00:00Z new\n",
        )
        .unwrap();
        fs::write(dir.path().join("a.log.1"), "12/30-10:00:00.22 h old\n01/01-10:00:00.22 h wanted\nmore\n").unwrap();
        let period = Period::new("2026-12-31", "2027-01-01", "", "").unwrap();
        let to = dir.path().join("to");
        copy_logs(&log, &to, period.as_ref()).unwrap();
        let read = |name: &str| fs::read_to_string(to.join(name)).unwrap();
        assert_eq!(read("a.log"), "2026-12-31T23:00:00.1Z wanted\n  more\n");
        assert_eq!(read("a.log.1"), "01/01-10:00:00.22 h wanted\nmore\n");
        copy_logs(&log, &to, None).unwrap();
        assert!(read("a.log").contains("old"));
        assert_eq!(copy_logs(&dir.path().join("b"), &to, None).unwrap_err().code(), Der::NONEXIST);
        for (start, end, time) in [
            ("2026-1-1", "2026-01-02", ""),
            ("2026-01-02", "", ""),
            ("2026-02-01", "2026-01-01", ""),
            ("2026-01-01", "2026-01-01", "25:00:00"),
        ] {
            assert_eq!(Period::new(start, end, time, "").unwrap_err().code(), Der::INVAL, "{start} {end} {time}");
        }
    }

    /// Aim: a command that doesn't end is given up, and its file says so.
    #[test]
    fn a_hung_command_is_killed() {
        let dir = tempfile::tempdir().unwrap();
        keep_output_within("sleep 3600", dir.path(), Duration::from_millis(50)).unwrap();
        assert!(fs::read_to_string(dir.path().join("sleep_3600")).unwrap().contains("killed after"));
    }

    /// Aim: a folder, and what commands said, are in the archive.
    #[test]
    fn archives() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("all");
        keep_output("echo here it is", &folder).unwrap();
        keep_output("no-such-program -x", &folder).unwrap();
        assert_eq!(copy_folder(&folder, &folder.join("again")).unwrap_err().code(), Der::INVAL);
        copy_folder(&folder, &dir.path().join("copy")).unwrap();
        let archive = archive(&dir.path().join("copy")).unwrap();
        let listed = Command::new("tar").arg("-tzf").arg(archive).output().unwrap();
        let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
        assert!(listed.contains("copy/echo_here_it_is") && listed.contains("copy/no-such-program_x"), "{listed}");
    }
}
