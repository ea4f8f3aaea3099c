//! What a client's start costs: from the start of a process to the end of `daos_cont_open`, with the loading of libraries, `daos_init`
//! and `daos_pool_connect`. Messages are counted in the library's log.

use crate::Setting;
use crate::interleave::{Series, median, take};
use crate::limits::{Bare, SMALL_BYTES};
use crate::report::{Goal, Row};
use daos_common::{Der, Error, Result};
use std::process::Command;

/// Starts in a round.
const STARTS: usize = 10;
/// The system's libfabric, which serves other fabrics than TCP.
const SYSTEM_LIBFABRIC: &str = "libfabric.so.1";

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let bare = Bare::new(setting);
    let trips = round_trips(setting)? as f64;
    let starts = |libfabric| -> Result<f64> {
        Ok(median((0..STARTS).map(|_| start_ms(setting, libfabric)).collect::<Result<Vec<f64>>>()?))
    };
    let [wait, start, with_system] = take(setting.rounds(), |_| {
        Ok([trips * bare.ping_pong(SMALL_BYTES)? / 1000.0, starts(None)?, starts(Some(SYSTEM_LIBFABRIC))?])
    })?;
    let row = |name, series| Row::beside(name, series, "ms", "its round trips", &wait);
    Ok(vec![
        row("client start, until a container is open", &start).reaching(Goal::AtMost(10.0)),
        row("the same with the system's libfabric", &with_system),
        Row::new("client start: round trips", &Series::known(trips), "").reaching(Goal::AtMost(6.0)),
    ])
}

/// The program that starts.
fn command(setting: &Setting) -> Result<Command> {
    let missing = || Der::INVAL.err("no program that starts as a client: set START_CLIENT, as tools/bench/run.sh does");
    let mut command = Command::new(setting.start_client.as_ref().ok_or_else(missing)?);
    command.args([&setting.pool, &setting.cont]);
    Ok(command)
}

/// Milliseconds of a start, with our libfabric or another.
fn start_ms(setting: &Setting, libfabric: Option<&str>) -> Result<f64> {
    let mut command = command(setting)?;
    command.envs(libfabric.map(|file| ("DAOS_LIBFABRIC", file)));
    let started = rustix::time::clock_gettime(rustix::time::ClockId::Monotonic);
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let ended: i64 = text.trim().parse().map_err(|_| {
        Der::MISC.err(format!("a client doesn't start: {text}{}", String::from_utf8_lossy(&output.stderr)))
    })?;
    Ok((ended - started.tv_sec * 1_000_000_000 - started.tv_nsec) as f64 / 1e6)
}

/// Messages that go out after an answer to another has come, to the end of `daos_cont_open`.
fn round_trips(setting: &Setting) -> Result<usize> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("log");
    command(setting)?.env("D_LOG_MASK", "DEBUG").env("D_LOG_FILE", &path).output()?;
    let log = std::fs::read_to_string(&path).map_err(|error| Error::from(error).at("the log of a client"))?;
    let (mut trips, mut answered) = (0, true);
    for line in log.lines() {
        if line.contains(" answer to ") {
            answered = true;
        } else if line.contains(" to rank ") || line.contains(" to the agent") {
            trips += usize::from(std::mem::take(&mut answered));
        }
        if line.contains("ContOpen to rank ") {
            return Ok(trips);
        }
    }
    Err(Der::MISC.err("the log of a client doesn't name the message that opens a container"))
}
