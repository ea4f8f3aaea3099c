//! A system with the commands that the tests of backups need. Its pool is `dev`.

use super::model::{DATA, Model, shown};
use crate::engines::LIBRARIES;
use crate::harness::{System, compile, stage, text, tree};
use daos_compat_tests::waiting::Waiting;
use serde_json::Value;
use std::fs::File;
use std::io::{Read, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

pub struct Site {
    system: System,
    contents: PathBuf,
}

impl Site {
    /// So many engines of two targets.
    pub fn start(engines: u32) -> Site {
        let system = System::start_in_memory(&["--engines", &engines.to_string(), "--size", "768M"]);
        let contents = compile(&tree().join("compat-tests/tests/system/backups/contents.c"), &LIBRARIES, system.dir());
        std::fs::write(system.dir().join("data"), &*DATA).expect("written");
        Site { system, contents }
    }

    /// A file in its directory, in which commands run.
    pub fn path(&self, name: &str) -> PathBuf {
        self.system.dir().join(name)
    }

    /// A tool with its arguments, which have no spaces.
    pub fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = self.system.command(stage().join("bin").join(words.next().expect("a tool")));
        command.args(words).current_dir(self.system.dir()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// What a command prints that must succeed.
    pub fn run(&self, line: &str) -> String {
        text(&succeeded(self.command(line).output().expect("it runs"), line))
    }

    /// Its result as JSON.
    pub fn json(&self, line: &str) -> Value {
        serde_json::from_str::<Value>(&self.run(&line.replacen(' ', " --json ", 1))).expect("JSON")["response"].take()
    }

    /// That a command fails with these words.
    pub fn refuses(&self, line: &str, words: &str) {
        failed(&self.command(line).output().expect("it runs"), words);
    }

    /// Has `contents` carry out lines; what it prints.
    pub fn script(&self, cont: &str, lines: &str) -> Vec<u8> {
        std::fs::write(self.path("script"), lines).expect("written");
        let mut command = self.system.command(&self.contents);
        command.args(["dev", cont]).arg(self.path("data")).stdin(File::open(self.path("script")).expect("it is there"));
        succeeded(command.output().expect("it runs"), "contents")
    }

    /// Makes the model's changes.
    pub fn change(&self, cont: &str, model: &mut Model) {
        self.script(cont, &std::mem::take(&mut model.script));
    }

    /// Makes them, and a snapshot; the model as it is then.
    pub fn snapshot(&self, cont: &str, name: &str, model: &mut Model) -> Model {
        self.change(cont, model);
        self.run(&format!("daos container create-snap dev {cont} --snap {name}"));
        model.clone()
    }

    /// Names and epochs of the snapshots.
    pub fn snapshots(&self, cont: &str) -> Vec<(String, u64)> {
        let listed = self.json(&format!("daos container list-snap dev {cont}"));
        let entry =
            |it: &Value| (it["name"].as_str().unwrap_or_default().to_owned(), it["epoch"].as_u64().expect("an epoch"));
        listed.as_array().expect("a list").iter().map(entry).collect()
    }

    /// That a container holds what a model does at an epoch, or now (0).
    pub fn holds(&self, cont: &str, epoch: u64, model: &Model) {
        let lines: String =
            model.objects.iter().map(|oid| format!("object {} {}\nshow {epoch}\n", oid.hi, oid.lo)).collect();
        let (found, expected) = (shown(&self.script(cont, &lines)), model.contents());
        let wrong = expected.keys().chain(found.keys()).find(|at| found.get(at) != expected.get(at));
        assert!(wrong.is_none(), "{cont} at epoch {epoch} differs at {wrong:?}");
    }

    /// That it has exactly these snapshots, each as its model, and is as the last one now.
    pub fn has_history(&self, cont: &str, history: &[(&str, &Model)]) {
        let snapshots = self.snapshots(cont);
        assert!(snapshots.iter().map(|it| &it.0).eq(history.iter().map(|it| it.0)), "{cont} has {snapshots:?}");
        snapshots.iter().zip(history).for_each(|(snapshot, (_, model))| self.holds(cont, snapshot.1, model));
        self.holds(cont, 0, history.last().expect("a snapshot").1);
    }
}

impl Waiting for Site {}

fn succeeded(output: Output, what: &str) -> Vec<u8> {
    assert!(output.status.success(), "{what}: {}: {}", output.status, text(&output.stderr));
    output.stdout
}

/// That a command has failed with these words.
pub fn failed(output: &Output, words: &str) {
    let said = text(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains(words), "{}, not {words:?}: {said}", output.status);
}

/// A sender and a receiver, between which the test passes the stream on.
pub struct Pipe {
    pub sender: Child,
    pub receiver: Child,
}

impl Pipe {
    pub fn start(mut sender: Command, mut receiver: Command) -> Pipe {
        let receiver = receiver.stdin(Stdio::piped()).spawn().expect("it runs");
        Pipe { sender: sender.spawn().expect("it runs"), receiver }
    }

    /// Passes on so many bytes, or as many as there are and are taken; how many.
    pub fn pass(&mut self, bytes: u64) -> u64 {
        let (mut from, to) = (self.sender.stdout.as_mut().expect("piped").take(bytes), self.receiver.stdin.as_mut());
        let (to, mut room, mut passed) = (to.expect("piped"), vec![0; 1 << 20], 0);
        while let Ok(count @ 1..) = from.read(&mut room)
            && to.write_all(&room[..count]).is_ok()
        {
            passed += count as u64;
        }
        passed
    }

    /// Breaks the pipe; how sender and receiver end.
    pub fn end(mut self) -> [Output; 2] {
        drop((self.sender.stdout.take(), self.receiver.stdin.take()));
        [self.sender, self.receiver].map(|child| child.wait_with_output().expect("it ends"))
    }

    /// Passes on all, and both succeed; the bytes.
    pub fn complete(mut self) -> u64 {
        let bytes = self.pass(u64::MAX);
        self.end().into_iter().rev().for_each(|output| drop(succeeded(output, "in a pipe")));
        bytes
    }
}
