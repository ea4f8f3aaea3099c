//! `daos container send` and `receive`: files, pipes and progress. The streams themselves are libdaos's work.

use crate::{Open, Tool, default_classes, names, open_cont};
use daos_api::{PropList, ReceiveOptions, Selection, SnapshotName, StreamInfo, StreamProgress};
use daos_cli::{Estimate, Outcome, printable};
use daos_common::props::CONTAINER;
use daos_common::size::{parse_size, print_size};
use daos_common::{Der, Error, Result};
use daos_tool::cli::{ContReceive, ContSend};
use daos_tool::options;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{ErrorKind, IsTerminal};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

const CHECKPOINT_BYTES: u64 = 1 << 30;
/// Between lines of `--progress`.
const LINE_EVERY: Duration = Duration::from_secs(1);
/// The most that users may give a pipe by default. The 64 KiB that it has cost a context switch each.
const PIPE_BYTES: usize = 1 << 20;

impl Tool {
    pub fn cont_send(&self, wanted: &ContSend) -> Result<Outcome> {
        let (pool, cont) = names(&wanted.which)?;
        let selection = match (&wanted.resume_token, snapshot(&wanted.snap, &wanted.epc)?) {
            (None, Some(named)) => {
                let base = snapshot(&wanted.from_snap, &wanted.from_epc)?;
                Selection::Snapshot { snapshot: named, base, append: wanted.resume }
            }
            (token, _) => Selection::Rest(token.as_deref().unwrap_or_default()),
        };
        let stdout = std::io::stdout();
        if wanted.output.is_none() && (self.json || stdout.is_terminal()) {
            let taken = if self.json { "has the result of --json" } else { "is a terminal" };
            return Err(
                Der::INVAL.err(format!("standard output {taken}: give --output FILE for the stream, or a pipe"))
            );
        }
        let handle = self.connect(&pool, false)?;
        let output = wanted.output.as_deref().map(|path| Output::open(path, wanted.resume)).transpose()?;
        let fd = widened(output.as_ref().map_or(stdout.as_fd(), |output| output.file.as_fd()));
        let mut meter = Meter::new(format!("sending {cont}"), wanted.progress, self.json);
        let sent = handle.as_ref().send_container(&cont, selection, fd, &mut |progress| meter.show(progress));
        drop(meter);
        let sent = sent.map_err(|error| match error.code() {
            Der::NOSPACE => error.or_remedy("free space where the stream goes"),
            _ => error,
        });
        let sent = sent.map_err(|error| error.at(format!("sending container {cont}")));
        match output {
            Some(output) => output.close(sent).map(|info| outcome("Sent", &cont, &info)),
            // Standard output has the stream.
            None => sent.map(|_| Outcome::default()),
        }
    }

    pub fn cont_receive(&self, wanted: &ContReceive) -> Result<Outcome> {
        let ContReceive { pool, cont, rollback, resumable, .. } = wanted;
        options::check_name(cont, "container")?;
        let place = |error: Error| error.at(format!("receiving container {cont}"));
        if wanted.token {
            let token = self.connect(pool, false)?.as_ref().resume_token(cont).map_err(place)?;
            return Ok(Outcome::new(json!({ "token": token }), token));
        }
        if wanted.abort {
            self.connect(pool, true)?.as_ref().abort_receive(cont).map_err(place)?;
            return Ok(Outcome::new(Value::Null, ""));
        }
        let props = wanted.properties.as_deref().map(|text| daos_cli::properties(CONTAINER, text)).transpose()?;
        let checkpoint = wanted.checkpoint.as_deref().map(parse_size).transpose();
        let options = ReceiveOptions {
            rollback: *rollback,
            resumable: *resumable,
            checkpoint_bytes: checkpoint.map_err(|error| error.at("--checkpoint"))?.unwrap_or(CHECKPOINT_BYTES),
            props: PropList::from_values(&props.unwrap_or_default())?,
        };
        let open = |path: &Path| File::open(path).map_err(|error| Error::from(error).at(path.display()));
        let (file, stdin) = (wanted.input.as_deref().map(open).transpose()?, std::io::stdin());
        if file.is_none() && stdin.is_terminal() {
            return Err(Der::INVAL.err("standard input is a terminal: give --input FILE with the stream, or a pipe"));
        }
        let (handle, fd) = (self.connect(pool, true)?, widened(file.as_ref().map_or(stdin.as_fd(), File::as_fd)));
        let mut meter = Meter::new(format!("receiving {cont}"), wanted.progress, self.json);
        let received = handle.as_ref().receive_container(cont, options, fd, &mut |progress| meter.show(progress));
        let mut outcome = outcome("Received", cont, &received.map_err(place)?);
        // The receiver may lack the right or the key to read what has arrived.
        if let Ok(copy) = open_cont(&handle, pool, cont, Open::Read)
            && let Some(warning) = default_classes::restore_warning(handle.as_ref(), copy.as_ref())
        {
            outcome.remark = format!("WARNING: container {cont}: {warning}\n");
            outcome.json["warning"] = warning.into();
        }
        Ok(outcome)
    }
}

fn snapshot<'a>(name: &'a Option<String>, epoch: &Option<String>) -> Result<Option<SnapshotName<'a>>> {
    let epoch = epoch.as_deref().map(options::epoch).transpose()?;
    Ok(name.as_deref().map(SnapshotName::Name).or(epoch.map(SnapshotName::Epoch)))
}

/// Enlarges a pipe; anything else refuses, and stays as it is.
fn widened(fd: BorrowedFd<'_>) -> BorrowedFd<'_> {
    if rustix::pipe::fcntl_getpipe_size(fd).is_ok_and(|bytes| bytes < PIPE_BYTES) {
        let _ = rustix::pipe::fcntl_setpipe_size(fd, PIPE_BYTES);
    }
    fd
}

fn outcome(verb: &str, cont: &str, info: &StreamInfo) -> Outcome {
    let StreamInfo { snapshot, objects, bytes, .. } = info;
    let json = json!({
        "container_uuid": info.cont.to_string(), "epoch": snapshot.epoch, "name": snapshot.name, "objects": objects, "bytes": bytes,
    });
    let name = if snapshot.name.is_empty() { String::new() } else { format!(" {:?}", snapshot.name) };
    let (epoch, size) = (snapshot.epoch, print_size(*bytes));
    Outcome::new(json, format!("{verb} snapshot{name} ({epoch:#x}) of container {cont}: {objects} objects, {size}"))
}

/// The file of `--output`.
struct Output<'a> {
    path: &'a Path,
    file: File,
    is_new: bool,
}

impl<'a> Output<'a> {
    /// A regular file that exists is opened only to be resumed. A new one is its owner's alone: it has all of the container.
    fn open(path: &'a Path, resume: bool) -> Result<Output<'a>> {
        let (opened, is_new) = match File::options().read(true).write(true).create_new(true).mode(0o600).open(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                let why = match (path.is_file(), resume) {
                    (true, false) => Some(Der::EXIST.err("it exists: remove it, or complete it with --resume")),
                    (false, true) => Some(Der::INVAL.err("only a regular file can be resumed; see --resume-token")),
                    _ => None,
                };
                why.map_or(Ok(()), |error| Err(error.at(path.display())))?;
                (File::options().read(resume).write(true).open(path), false)
            }
            made => (made, true),
        };
        Ok(Output { path, file: opened.map_err(|error| Error::from(error).at(path.display()))?, is_new })
    }

    /// Makes a complete stream durable. After a failure the file stays, to be resumed, unless it is new and empty.
    fn close(self, sent: Result<StreamInfo>) -> Result<StreamInfo> {
        let metadata = self.file.metadata()?;
        if sent.is_err() && self.is_new && metadata.len() == 0 {
            let _ = std::fs::remove_file(self.path);
        }
        if sent.is_ok() && metadata.is_file() {
            self.file.sync_all().map_err(|error| Error::from(error).at(self.path.display()))?;
        }
        sent
    }
}

/// Progress on standard error: in lines if they are asked for, else on a terminal until it is dropped.
enum Meter {
    Lines { what: String, last: Option<Instant>, estimate: Estimate },
    Bar(ProgressBar, Estimate),
}

impl Meter {
    fn new(what: String, in_lines: bool, quiet: bool) -> Meter {
        if in_lines {
            return Meter::Lines { what: printable(&what).to_string(), last: None, estimate: Estimate::default() };
        }
        let bar = if quiet { ProgressBar::hidden() } else { ProgressBar::no_length() };
        if let Ok(style) = ProgressStyle::with_template("{spinner} {wide_msg} {prefix}, {bytes}, {bytes_per_sec}") {
            bar.set_style(style);
        }
        Meter::Bar(bar.with_message(what), Estimate::default())
    }

    fn show(&mut self, StreamProgress { objects, objects_total, bytes }: StreamProgress) {
        let (Meter::Lines { estimate, .. } | Meter::Bar(_, estimate)) = self;
        let left = estimate.time_left(objects as f64 / objects_total.max(1) as f64);
        let objects = format!("{} of {objects_total}", objects.min(objects_total));
        match self {
            Meter::Lines { last: Some(last), .. } if last.elapsed() < LINE_EVERY => {}
            Meter::Lines { what, last, .. } => {
                *last = Some(Instant::now());
                eprintln!("{what}: {objects} objects, {}{left}", print_size(bytes));
            }
            Meter::Bar(bar, _) => {
                bar.set_prefix(format!("{objects} objects{left}"));
                bar.set_position(bytes);
            }
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Meter::Bar(bar, _) = self {
            bar.finish_and_clear();
        }
    }
}
