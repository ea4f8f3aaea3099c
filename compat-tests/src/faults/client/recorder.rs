//! Writes a history: each operation when it is called, and again when it has ended.

use super::protocol::{Setup, now_ns};
use daos_compat_tests::checks::history::{Event, Operation, What};
use std::fs::File;
use std::io::Write;

/// Numbers of processes that one client may use, one after another.
const PROCESSES: u64 = 1 << 20;

pub struct Recorder {
    file: File,
    process: u64,
}

impl Recorder {
    pub fn new(setup: &Setup) -> Recorder {
        let file = File::create(setup.folder.join(format!("history-{}", setup.name()))).expect("a history");
        // Unlike that of any other client: those of all kinds, which are in one container, are judged together.
        let number = (setup.kind as u64) << 8 | setup.index;
        Recorder { file, process: number * PROCESSES }
    }

    pub fn call(&mut self, operation: Operation) {
        self.write(What::Call(operation));
    }

    pub fn end(&mut self, what: What) {
        let is_open = what == What::Unknown;
        self.write(what);
        self.process += u64::from(is_open);
    }

    fn write(&mut self, what: What) {
        let event = Event { at_ns: now_ns(), process: self.process, what };
        let line = serde_json::to_string(&event).expect("an event is JSON") + "\n";
        self.file.write_all(line.as_bytes()).expect("the history can be written");
    }
}
