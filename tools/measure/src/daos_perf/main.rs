//! daos_perf: measures updates and fetches of the object API, from one process.
#![forbid(unsafe_code)]

mod load;
mod plan;

use clap::Parser;
use daos_api::{Container, Pool, PropList};
use daos_cli::Outcome;
use daos_common::{Der, Error, Result, flags};
use load::{Load, Shape};
use plan::{Action, Test, count};
use rand::SeedableRng;
use rand::seq::SliceRandom;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::Instant;

/// Most strides of an akey, objects, and bytes of a value.
const STRIDES_MAX: u64 = 1 << 26;
const OBJECTS_MAX: u64 = 1 << 20;
const VALUE_BYTES_MAX: u64 = 1 << 30;

/// Measure updates and fetches of the object API. Example: daos_perf -u tank -C 16 -A -R 'U;p F;i=5;p V'
#[derive(Parser)]
#[command(
    name = "daos_perf",
    after_help = "Sizes:\n  In bytes, 1G and 1GiB are 2^30 here; 1g and 1GB are 10^9. K and M go likewise."
)]
struct Options {
    /// The tests, separated by spaces: U updates, F fetches, V verifies, O lists the objects. Behind each, after semicolons: p prints
    /// figures, i=N iterates, k takes new dkeys in each iteration, o=N and s=N are offset and size within each stride
    #[arg(short = 'R', long = "run", default_value = "U;p F;p V")]
    tests: String,
    /// The pool, by label or UUID; without, dmg makes one and destroys it afterwards
    #[arg(short = 'u', long)]
    pool: Option<String>,
    /// A container of that pool; without, one is made and destroyed afterwards
    #[arg(short = 'X', long, requires = "pool")]
    cont: Option<String>,
    /// Size of the memory tier of a new pool, on each engine
    #[arg(short = 'P', long, default_value = "2G", value_parser = plan::size, conflicts_with = "pool")]
    pool_scm: u64,
    /// Size of its data tier
    #[arg(short = 'N', long, default_value = "0", value_parser = plan::size, conflicts_with = "pool")]
    pool_nvme: u64,
    /// Configuration file for dmg
    #[arg(short = 'g', long, value_name = "FILE", conflicts_with = "pool")]
    dmg_conf: Option<PathBuf>,
    /// Objects
    #[arg(short = 'o', long, default_value = "1", value_parser = count)]
    obj: u64,
    /// Dkeys of each object
    #[arg(short = 'd', long, default_value = "256", value_parser = count)]
    dkey: u64,
    /// Akeys of each dkey
    #[arg(short = 'a', long, default_value = "16", value_parser = count)]
    akey: u64,
    /// Strides of each akey
    #[arg(short = 'n', long, default_value = "16", value_parser = count)]
    num: u64,
    /// Bytes of a value or stride
    #[arg(short = 's', long, default_value = "64", value_parser = plan::size)]
    size: u64,
    /// Arrays instead of single values; with R, their strides in random order
    #[arg(short = 'A', long, num_args = 0..=1, default_missing_value = "S", value_parser = ["R", "S"])]
    array: Option<String>,
    /// Seed of that order
    #[arg(short = 'G', long, default_value_t = 0)]
    seed: u64,
    /// Requests under way at once; 0 for calls that block
    #[arg(short = 'C', long, default_value_t = 0)]
    credits: usize,
    /// Object class: TINY, LARGE, R2S, R3S, R4S, EC2P1, EC2P2, EC4P2, EC8P2, or any by its own name
    #[arg(short = 'c', long, default_value = "LARGE")]
    class: String,
    /// What is tested; there is no echo mode, self_test measures the fabric alone
    #[arg(short = 'T', long = "type", value_parser = ["daos"])]
    kind: Option<String>,
}

fn main() -> ExitCode {
    match daos_cli::parse::<Options>(std::env::args_os()) {
        Ok(options) => daos_cli::finish("daos_perf", false, options.run().map(|()| Outcome::default())),
        Err(code) => code,
    }
}

impl Options {
    fn run(&self) -> Result<()> {
        if self.num > STRIDES_MAX || self.obj > OBJECTS_MAX || self.size > VALUE_BYTES_MAX {
            return Err(Der::INVAL.err(format!("-n may be {STRIDES_MAX} at most, -o {OBJECTS_MAX}, and -s 1G")));
        }
        let (tests, class) = (plan::parse(&self.tests, self.size)?, self.class()?);
        if self.array.is_none() && tests.iter().any(|test| test.bytes != self.size) {
            return Err(Der::INVAL.err("o=N and s=N are for parts of arrays: add -A"));
        }
        daos_api::init()?;
        if let Some(pool) = &self.pool {
            return self.in_pool(pool, class, &tests);
        }
        let label = format!("daos_perf_{}", uuid::Uuid::new_v4().simple());
        let sizes = [format!("--scm-size={}", self.pool_scm), format!("--nvme-size={}", self.pool_nvme)];
        self.dmg(&["create", &sizes[0], &sizes[1], "--properties=rd_fac:0", &label])?;
        self.in_pool(&label, class, &tests).and(self.dmg(&["destroy", "--recursive", "--force", &label]))
    }

    fn class(&self) -> Result<u32> {
        let name = match self.class.to_uppercase().as_str() {
            "TINY" => "S1".into(),
            "LARGE" => "SX".into(),
            short @ ("R2S" | "R3S" | "R4S") => format!("RP_{}G1", &short[1..2]),
            short @ ("EC2P1" | "EC2P2" | "EC4P2" | "EC8P2") => format!("EC_{}G1", &short[2..]),
            name => name.to_owned(),
        };
        daos_tool::options::class("-c", Some(&name))
    }

    fn dmg(&self, arguments: &[&str]) -> Result<()> {
        let mut dmg = Command::new("dmg");
        if let Some(path) = &self.dmg_conf {
            dmg.arg("-o").arg(path);
        }
        let output = dmg.arg("pool").args(arguments).output();
        let output = output.map_err(|error| Error::from(error).at("dmg, which makes the pool unless -u names one"))?;
        match output.status.success() {
            true => Ok(()),
            false => Err(Der::MISC.err(String::from_utf8_lossy(&output.stderr).trim_end().to_owned())),
        }
    }

    fn in_pool(&self, name: &str, class: u32, tests: &[Test]) -> Result<()> {
        let pool = Pool::connect(name, None, true).map_err(|error| error.at(format!("pool {name}")))?;
        if let Some(cont) = &self.cont {
            return self.in_container(&pool, cont, class, tests);
        }
        let cont = Container::create(pool.as_ref(), &mut PropList::from_values(&[])?)?.to_string();
        self.in_container(&pool, &cont, class, tests).and(Container::destroy(pool.as_ref(), &cont, true))
    }

    fn in_container(&self, pool: &Pool, name: &str, class: u32, tests: &[Test]) -> Result<()> {
        let cont = Container::open(pool.as_ref(), name, flags::OPEN_RW as u32);
        let cont = cont.map_err(|error| error.at(format!("container {name}")))?;
        let mut strides: Vec<u64> = (0..self.num).collect();
        if self.array.as_deref() == Some("R") {
            strides.shuffle(&mut rand::rngs::StdRng::seed_from_u64(self.seed));
        }
        let shape = Shape {
            dkeys: self.dkey,
            akeys: self.akey,
            strides,
            stride_bytes: self.size,
            is_array: self.array.is_some(),
        };
        let load = Load::open(cont.as_ref(), self.obj, class, shape, self.credits)?;
        for test in tests {
            let began = Instant::now();
            let requests = load.run(test).map_err(|error| error.at(test.title()))? as f64;
            let seconds = began.elapsed().as_secs_f64();
            println!("{} successfully completed{}", test.title(), if test.is_timed { ":" } else { "" });
            if test.is_timed {
                println!("\tduration : {seconds:<10.6} sec");
                if test.action != Action::ObjectTable {
                    // Upstream's spelling, which scripts look for.
                    println!(
                        "\tbandwith : {:<10.3} MB/sec",
                        requests * test.bytes as f64 / seconds / f64::from(1 << 20)
                    );
                }
                println!(
                    "\trate     : {:<10.2} IO/sec\n\tlatency  : {:<10.3} us",
                    requests / seconds,
                    seconds * 1e6 / requests
                );
            }
        }
        Ok(())
    }
}
