//! What the command-line tools do alike: the result of a command for people and as JSON, exit codes, tables, a sign of life
//! while something takes long, the hardware of a machine ([`hardware`]) and a configuration for it ([`generate`]).
//!
//! | | standard output | standard error | exit |
//! |---|---|---|---|
//! | success | text, or the JSON envelope with `-j` | a remark, without `-j` | 0 |
//! | failure | the envelope with `-j` | one line: `<tool>: <thing>: <cause>; <remedy> [<code>]` | 1 |
//!
//! The envelope is `{"response": object or null, "error": text or null, "status": number}`: status is 0 or a negative
//! DER_ code.
#![forbid(unsafe_code)]

pub mod acl;
mod advice;
pub mod generate;
pub mod hardware;
pub mod help;
mod manual;
pub mod pools;
mod progress;
mod property_help;
pub mod rdma;
pub mod support;
mod table;

pub use manual::{manual, parse, parse_with_help};
pub use progress::{Estimate, Meter, Spinner};
pub use table::{Table, printable};

use daos_common::props;
use daos_common::props::Prop;
use daos_common::{Der, Error, Result};
use serde::Serialize;
use serde_json::{Value, json};
use std::io::Write;
use std::process::ExitCode;

/// Stands for the release of a server that doesn't tell it.
pub const UNTOLD_RELEASE: &str = "before 0.3.0";

/// What a command came to.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The response of the JSON envelope.
    pub json: Value,
    /// The text for people; ends with a line feed unless it is empty.
    pub text: String,
    /// More lines for people, on standard error: what can't be added to a text that scripts parse.
    pub remark: String,
    /// Set when part of the work failed: the rest is shown, and the tool fails with this.
    pub failure: Option<Error>,
}

impl Outcome {
    /// All went well.
    pub fn new(json: Value, text: impl Into<String>) -> Outcome {
        let mut text = text.into();
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        Outcome { json, text, ..Outcome::default() }
    }

    /// Adds this project's own version to an object and a text that have upstream's. `release` is empty from servers before 0.3.0.
    pub fn with_release(mut self, release: &str) -> Outcome {
        let release = if release.is_empty() { UNTOLD_RELEASE } else { release };
        self.json["release_version"] = release.into();
        self.remark = format!("DAOS in Rust, release {release}\n");
        self
    }

    /// Text and remark, as a terminal shows them.
    pub fn whole_text(self) -> String {
        self.text + &self.remark
    }

    /// Part of it failed, if `failure` is there.
    pub fn with_failure(mut self, failure: Option<Error>) -> Outcome {
        self.failure = failure;
        self
    }
}

#[derive(Serialize)]
struct Envelope<'a> {
    response: &'a Value,
    error: Option<String>,
    status: i32,
}

/// Prints the result of a command and gives the exit code of `tool`.
pub fn finish(tool: &str, json: bool, result: Result<Outcome>) -> ExitCode {
    let outcome = result.unwrap_or_else(|error| Outcome::default().with_failure(Some(error)));
    let out = match json {
        true => envelope(&outcome),
        false => printable_lines(&outcome.text),
    };
    // A closed pipe is the reader's choice.
    let _ = std::io::stdout().write_all(out.as_bytes());
    if !json {
        let _ = std::io::stderr().write_all(printable_lines(&outcome.remark).as_bytes());
    }
    match &outcome.failure {
        None => ExitCode::SUCCESS,
        Some(error) => {
            eprintln!("{tool}: {}", printable_lines(&advice::with_advice(error).to_string()));
            ExitCode::FAILURE
        }
    }
}

/// Text whose lines and tabs are the tool's own; other control characters can only be from users or peers.
fn printable_lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Tells the user of something that doesn't stop the command.
pub fn warn(message: &str) {
    eprintln!("WARNING: {}", printable(message));
}

/// Reads a list `name:value,...` of properties, and warns of those that have no effect.
///
/// # Errors
/// As [`props::parse_list`].
pub fn properties(table: &'static [props::Info], text: &str) -> Result<Vec<Prop>> {
    let list = props::parse_list(table, text)?;
    list.iter().filter_map(props::without_effect).for_each(|warning| warn(&warning));
    property_help::caveat(&list).into_iter().for_each(warn);
    Ok(list)
}

/// What `version` answers. All tools tell the version of DAOS that they stand in for, and their own release.
pub fn version(name: &str, title: &str) -> Outcome {
    let version = daos_proto::control::daos_version();
    // Builds are reproducible and carry no date: this is when the program's file was written.
    let written = std::env::current_exe().and_then(|path| path.metadata()?.modified());
    let time = written.map(utc).unwrap_or_default();
    let json = json!({ "name": name, "version": version, "release": !cfg!(debug_assertions), "build_time": time });
    Outcome::new(json, format!("{title} version {version}")).with_release(daos_proto::control::RELEASE)
}

/// A time as RFC 3339 has it, in whole seconds and UTC.
pub fn utc(time: std::time::SystemTime) -> String {
    chrono::DateTime::<chrono::Utc>::from(time).to_rfc3339_opts(chrono::SecondsFormat::Secs, true)
}

/// Ranks for people: `0-3,7`, or `none`.
pub fn ranks_text(ranks: &[u32]) -> String {
    let mut sorted = ranks.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    let mut parts: Vec<String> = Vec::new();
    for run in sorted.chunk_by(|a, b| *b == *a + 1) {
        match run {
            [one] => parts.push(one.to_string()),
            [first, .., last] => parts.push(format!("{first}-{last}")),
            [] => {}
        }
    }
    if parts.is_empty() { "none".into() } else { parts.join(",") }
}

fn envelope(outcome: &Outcome) -> String {
    let envelope = Envelope {
        response: &outcome.json,
        error: outcome.failure.as_ref().map(Error::to_string),
        status: outcome.failure.as_ref().map_or(0, Error::rc),
    };
    // Only maps with keys that aren't text can fail to serialise, and there are none.
    serde_json::to_string_pretty(&envelope).map(|text| text + "\n").unwrap_or_default()
}

/// Asks on the terminal, or whoever writes to standard input, to confirm with "y" or "yes".
///
/// # Errors
/// `CANCELED`: anything else came.
pub fn confirm(question: &str) -> Result<()> {
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer).map_err(Error::from)?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Der::CANCELED.err("not confirmed, nothing was done; --force asks nothing")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the envelope has exactly its three keys in order, null where there is nothing.
    #[test]
    fn envelopes() {
        let good = envelope(&Outcome::new(json!({"a": 1}), "x"));
        assert_eq!(good, "{\n  \"response\": {\n    \"a\": 1\n  },\n  \"error\": null,\n  \"status\": 0\n}\n");
        let bad = Outcome::default().with_failure(Some(Der::NONEXIST.err("pool tank")));
        let value: Value = serde_json::from_str(&envelope(&bad)).unwrap();
        assert_eq!(value["response"], Value::Null);
        assert_eq!(value["status"], -1005);
        assert_eq!(value["error"], "pool tank [DER_NONEXIST(-1005)]");
    }

    /// Aim: text always ends its last line.
    #[test]
    fn texts_end_lines() {
        assert_eq!(Outcome::new(Value::Null, "a").text, "a\n");
        assert_eq!(Outcome::new(Value::Null, "a\n").text, "a\n");
        assert_eq!(Outcome::new(Value::Null, "").text, "");
    }
}
