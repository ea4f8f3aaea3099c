//! Files through fio's dfs engine, beside the same I/O on an array through libdaos, and beside fio on a file in tmpfs (`TMPDIR`): as it
//! is, where nothing is sent, and served by nbdkit over loopback TCP.

use crate::Setting;
use crate::interleave::take;
use crate::objects::Parts;
use crate::report::{Goal, Row};
use daos_api::{Container, PoolRef};
use daos_common::{Der, Error, Result};
use std::net::TcpListener;
use std::process::Command;

/// Bytes of a block, blocks under way, blocks of a file.
const WORKS: [(usize, usize, usize); 2] = [(1 << 20, 8, 128), (4 << 10, 32, 16384)];

/// The figures of this module.
pub fn measure(setting: &Setting, _: PoolRef, cont: &Container) -> Result<Vec<Row>> {
    let fio = setting.fio.as_ref().ok_or_else(|| Der::INVAL.err("--fio must name a fio with the dfs engine"))?;
    let dir = tempfile::tempdir()?;
    let mut rows = Vec::new();
    for (number, (block_bytes, depth, blocks)) in WORKS.into_iter().enumerate() {
        let mut parts = Parts::new(cont.as_ref(), 4000 + number as u64, block_bytes, depth)?;
        let work = |mode: &str| {
            let size = block_bytes * blocks;
            format!(
                "--name=bench --thread=1 --output-format=json --rw={mode} --bs={block_bytes} --iodepth={depth} --size={size}"
            )
        };
        let run = |engine: &[&str], mode: &str| -> Result<f64> {
            let mut command = Command::new(fio);
            command.current_dir(&dir).args(work(mode).split(' ')).arg("--filename=bench").args(engine);
            bandwidth(command, mode)
        };
        let run_served = |mode: &str| -> Result<f64> {
            // Debian's own fio: it has the nbd engine.
            let work = format!("/usr/bin/fio --ioengine=nbd --uri=$uri {}", work(mode));
            let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port().to_string();
            let mut command = Command::new("nbdkit");
            command.current_dir(&dir).args(["--ipaddr", "127.0.0.1", "--port", &port, "file", "bench", "--run", &work]);
            bandwidth(command, mode)
        };
        let (pool, container) = (format!("--pool={}", setting.pool), format!("--cont={}", setting.cont));
        let dfs = ["--ioengine=dfs", &pool, &container];
        let local = ["--ioengine=psync"];
        let figures: [_; 8] = take(setting.rounds(), |_| {
            let writes = [run(&dfs, "write")?, parts.write(blocks)?, run(&local, "write")?, run_served("write")?];
            let reads = [run(&dfs, "read")?, parts.read(blocks)?, run(&local, "read")?, run_served("read")?];
            parts.empty()?;
            Ok(std::array::from_fn(|at| [writes, reads][at / 4][at % 4]))
        })?;
        for (what, figures) in ["write", "read"].into_iter().zip(figures.chunks(4)) {
            let [file, ours, tmpfs, served] = figures else { continue };
            let name = format!("fio dfs {what}, {} KiB, depth {depth}", block_bytes >> 10);
            // One and a half times the cost.
            let goal = Goal::RatioAtLeast(0.67);
            rows.push(Row::beside(name.clone(), file, "MiB/s", "libdaos array", ours).reaching(goal));
            rows.push(Row::beside(name.clone(), file, "MiB/s", "fio on nbdkit's file, loopback", served));
            rows.push(Row::beside(name, file, "MiB/s", "fio on tmpfs", tmpfs));
        }
    }
    Ok(rows)
}

/// MiB per second, as fio says.
fn bandwidth(mut command: Command, mode: &str) -> Result<f64> {
    let output = command.output().map_err(|error| Error::from(error).at(command.get_program().display()))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let report = text.find('{').and_then(|start| serde_json::from_str::<serde_json::Value>(&text[start..]).ok());
    let rate = report.as_ref().and_then(|report| report["jobs"][0][mode]["bw_bytes"].as_f64());
    match rate {
        Some(rate) if output.status.success() && rate > 0.0 => Ok(rate / f64::from(1 << 20)),
        _ => Err(Der::MISC.err(format!("fio failed: {text}{}", String::from_utf8_lossy(&output.stderr)))),
    }
}
