//! The mount's log, which is its standard error.

/// Logs a line. Unlike `eprintln!`, it goes on if the journal has gone away or the log's disk is full.
macro_rules! log {
    ($($message:tt)*) => {
        drop(std::io::Write::write_all(&mut std::io::stderr(), format!("dfuse: {}\n", format_args!($($message)*)).as_bytes()))
    };
}

pub(crate) use log;
