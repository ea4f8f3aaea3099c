//! The raw limits: what the same provider and the memory do with nothing of ours in between.

use crate::Setting;
use daos_common::Result;
use daos_fabric::FabricConfig;
use daos_fabric::bench::{BareAsker, BareEcho, RmaDirection, bare_message_rate, bare_ping_pong, bare_rma_bandwidth};
use std::hint::black_box;
use std::time::Instant;

/// The size of requests and replies without data.
pub const SMALL_BYTES: usize = 128;
/// Round trips or messages of one measurement.
const MESSAGES: usize = 4000;
const MIB: f64 = (1 << 20) as f64;

/// The bare fabric.
pub struct Bare {
    config: FabricConfig,
}

impl Bare {
    /// The provider and interface of the setting.
    pub fn new(setting: &Setting) -> Bare {
        Bare::on(&setting.provider, &setting.interface)
    }

    /// This provider on this interface.
    pub fn on(provider: &str, interface: &str) -> Bare {
        let (provider, interface) = (provider.to_owned(), Some(interface.to_owned()));
        Bare { config: FabricConfig { provider, interface, ..FabricConfig::default() } }
    }

    /// Starts a thread that gives small answers.
    pub fn echo(&self) -> Result<BareEcho> {
        BareEcho::start(&self.config, SMALL_BYTES)
    }

    /// Connects to one.
    pub fn asker(&self, uri: &str) -> Result<BareAsker> {
        BareAsker::connect(&self.config, uri)
    }

    /// Median round trip in µs of a message of `bytes` with a small answer.
    pub fn ping_pong(&self, bytes: usize) -> Result<f64> {
        Ok(bare_ping_pong(&self.config, bytes, SMALL_BYTES, MESSAGES)?.median.as_secs_f64() * 1e6)
    }

    /// Messages of `bytes` per second, each answered, `depth` under way.
    pub fn message_rate(&self, bytes: usize, depth: usize) -> Result<f64> {
        bare_message_rate(&self.config, bytes, depth, 4 * MESSAGES)
    }

    /// MiB per second of RMA in parts of `bytes`, `depth` under way, through all of `memory`.
    pub fn rma(&self, direction: RmaDirection, bytes: usize, depth: usize, memory: &mut [u8]) -> Result<f64> {
        Ok(bare_rma_bandwidth(&self.config, direction, bytes, depth, memory)? / MIB)
    }
}

/// MiB per second of copying memory, in parts of `bytes`.
pub fn memcpy(bytes: usize) -> f64 {
    let from = vec![1u8; bytes];
    let mut to = vec![0u8; bytes];
    let copies = (256 << 20) / bytes;
    let started = Instant::now();
    for _ in 0..copies {
        to.copy_from_slice(black_box(&from));
        black_box(&mut to);
    }
    (copies * bytes) as f64 / MIB / started.elapsed().as_secs_f64()
}
