//! self_test: measures the fabric between this process and engines, with messages that are sent back as they came.
#![forbid(unsafe_code)]

use clap::Parser;
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_tool::latency::Latencies;
use daos_tool::options::numbers;
use rand::seq::SliceRandom;
use std::fmt::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Measure the fabric between this process and engines, one endpoint after the other.
#[derive(Parser)]
#[command(name = "self_test")]
struct Options {
    /// Name of the system
    #[arg(short = 'g', long)]
    group_name: Option<String>,
    /// Ranks and their contexts, such as 0-3:0,2; may be repeated. Without: context 0 of all ranks
    #[arg(short = 'e', long, value_name = "RANKS:TAGS")]
    endpoint: Vec<String>,
    /// Bytes of messages: SIZE or (SEND REPLY), separated by commas. A reply is as large as its request: the larger size counts
    #[arg(short = 's', long, default_value = "0,i2048,b1048576")]
    message_sizes: String,
    /// Messages of each size to each endpoint
    #[arg(short = 'r', long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..))]
    repetitions_per_size: u32,
    /// Messages under way at once
    #[arg(short = 'i', long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(1..))]
    max_inflight_rpcs: u32,
    /// Bandwidth in Mbit/s
    #[arg(short = 'b', long = "Mbits")]
    megabits: bool,
    /// Take the endpoints in random order
    #[arg(short = 'q', long)]
    randomize_endpoints: bool,
    /// Ask daos_agent how to reach the system, as is always done
    #[arg(short = 'u', long)]
    use_daos_agent_env: bool,
    /// Don't wait for all engines first, as is never done
    #[arg(short = 'n', long)]
    no_sync: bool,
}

fn main() -> ExitCode {
    match daos_cli::parse::<Options>(std::env::args_os()) {
        Ok(options) => daos_cli::finish("self_test", false, options.run()),
        Err(code) => code,
    }
}

impl Options {
    fn run(&self) -> Result<Outcome> {
        let sizes = sizes(&self.message_sizes).map_err(|error| error.at("--message-sizes"))?;
        daos_api::init()?;
        let endpoints = self.endpoints()?;
        let (mut text, mut lost) = (String::new(), 0);
        for bytes in sizes {
            let (mut all, mut medians, mut elapsed) = (Vec::new(), String::new(), Duration::ZERO);
            for &(rank, tag) in &endpoints {
                let ping = |count| {
                    let times = daos_api::ping(rank, tag, bytes, count, self.max_inflight_rpcs.min(count));
                    times.map_err(|error| error.at(format!("endpoint {rank}:{tag}")))
                };
                // The first message makes the connection.
                ping(1)?;
                let began = Instant::now();
                let times = ping(self.repetitions_per_size)?;
                elapsed += began.elapsed();
                let _ =
                    writeln!(medians, "\t\t{rank}:{tag} - {}", Latencies::of(times.clone()).percentile(50).as_micros());
                all.extend(times);
            }
            let found = Latencies::of(all);
            lost += found.failed;
            text += &self.report(bytes, &found, elapsed);
            let _ = writeln!(text, "\n\tEndpoint results (rank:tag - Median Latency (us)):\n{medians}");
        }
        let failure = (lost > 0).then(|| Der::NOREPLY.err(format!("{lost} messages didn't come back")));
        Ok(Outcome { text, failure, ..Outcome::default() })
    }

    fn endpoints(&self) -> Result<Vec<(u32, u32)>> {
        let system = daos_api::system_info(self.group_name.as_deref())?;
        let mut endpoints = Vec::new();
        for text in &self.endpoint {
            let (ranks, tags) = text.split_once(':').unwrap_or((text, "0"));
            let (ranks, tags) = (numbers(ranks)?, numbers(tags)?);
            if let Some(rank) = ranks.iter().find(|rank| system.ranks.iter().all(|(known, _)| known != *rank)) {
                return Err(Der::NONEXIST.err(format!("--endpoint {text}: system {} has no rank {rank}", system.name)));
            }
            endpoints.extend(ranks.iter().flat_map(|rank| tags.iter().map(|tag| (*rank, *tag))));
        }
        if self.endpoint.is_empty() {
            endpoints.extend(system.ranks.iter().map(|(rank, _)| (*rank, 0)));
        }
        if self.randomize_endpoints {
            endpoints.shuffle(&mut rand::rng());
        }
        Ok(endpoints)
    }

    fn report(&self, bytes: u64, found: &Latencies, elapsed: Duration) -> String {
        let rate = found.sorted.len() as f64 / elapsed.as_secs_f64();
        let (unit, per_byte) = if self.megabits { ("Mbits/sec", 8e-6) } else { ("MB/sec", 1.0 / f64::from(1 << 20)) };
        let mut text = format!(
            "{}\nResults for message size ({bytes} {bytes}) (max_inflight_rpcs = {}):\n\n",
            "#".repeat(50),
            self.max_inflight_rpcs
        );
        let _ = writeln!(text, "\tRPC Bandwidth ({unit}): {:.2}", rate * 2.0 * bytes as f64 * per_byte);
        let _ = writeln!(text, "\tRPC Throughput (RPCs/sec): {rate:.0}\n\tRPC Latencies (us):");
        for (title, percent) in [("Min    ", 0), ("25th  %", 25), ("Median ", 50), ("75th  %", 75), ("Max    ", 100)] {
            let _ = writeln!(text, "\t\t{title}: {}", found.percentile(percent).as_micros());
        }
        let squares = found.sorted.iter().map(|time| time.abs_diff(found.average()).as_secs_f64().powi(2));
        let deviation_us = (squares.sum::<f64>() / found.sorted.len().max(1) as f64).sqrt() * 1e6;
        let _ = writeln!(text, "\t\tAverage: {}\n\t\tStd Dev: {deviation_us:.2}", found.average().as_micros());
        let _ = writeln!(text, "\tRPC Failures: {}", found.failed);
        text
    }
}

/// The sizes of a list such as `0,b1024 0,(i8 i8) (0 b4096)`. The letters choose a way of transfer upstream; here the size does.
fn sizes(list: &str) -> Result<Vec<u64>> {
    let size = |word: &str| {
        let digits = word.strip_prefix(['e', 'i', 'b']).unwrap_or(word);
        digits.parse::<u64>().map_err(|_| Der::INVAL.err(format!("{word:?} is no number of bytes")))
    };
    let (mut sizes, mut is_uneven) = (Vec::new(), false);
    for item in list.split([',', '(', ')']) {
        let pair = item.split_whitespace().map(size).collect::<Result<Vec<_>>>()?;
        if pair.len() > 2 {
            return Err(Der::INVAL.err(format!("{item:?}: expected a size, or those of request and reply")));
        }
        is_uneven |= pair.first() != pair.last();
        sizes.extend(pair.into_iter().max());
    }
    if is_uneven {
        daos_cli::warn("a reply is as large as its request here: of two sizes, the larger goes both ways");
    }
    if sizes.is_empty() { Err(Der::INVAL.err("no size is given")) } else { Ok(sizes) }
}
