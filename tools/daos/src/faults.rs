//! `daos faults`: has engines make faults, if they were started with `DAOS_FAULT_INJECTION=1`.

use crate::{Open, Tool};
use daos_api::set_fault;
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_tool::cli::{Fault, Faults};
use serde_json::Value;

/// The faults that engines can make, with upstream's names and numbers (`engine/datapath/src/runtime/faults.rs`).
const PLACES: &[(&str, u64)] = &[
    ("DAOS_SHARD_OBJ_FAIL", 0x1_0003),
    ("DAOS_OBJ_UPDATE_NOSPACE", 0x1_0004),
    ("DAOS_CSUM_CORRUPT_UPDATE", 0x1_0020),
    ("DAOS_CSUM_CORRUPT_FETCH", 0x1_0021),
    ("DAOS_CSUM_CORRUPT_DISK", 0x1_0026),
    ("DAOS_NVME_WRITE_ERR", 0x1_0051),
    ("DAOS_NVME_READ_ERR", 0x1_0052),
];
const ONCE: u64 = 0x100_0000;
const SOME: u64 = 0x200_0000;
const ALWAYS: u64 = 0x400_0000;

impl Tool {
    pub fn faults(&self, command: &Faults) -> Result<Outcome> {
        match command {
            Faults::SetParam { fault, reset: true } => {
                tell(rank(&fault.rank)?, daos_api::Fault::Place(0, 0))?;
            }
            Faults::SetParam { fault, .. } => set(fault)?,
            Faults::Container { which, fault } => {
                return self.on_cont(which, Open::Read, |_, _| set(fault).map(|()| Outcome::new(Value::Null, "")));
            }
        }
        Ok(Outcome::new(Value::Null, ""))
    }
}

/// Sets a parameter, and says what to do if engines don't take it.
fn tell(rank: Option<u32>, fault: daos_api::Fault) -> Result<()> {
    set_fault(rank, fault).map_err(|error| match error.code() {
        Der::NO_PERM => Der::NOTSUPPORTED.err(
            "engines make faults only if they were started for it: DAOS_FAULT_INJECTION=1 under env_vars in daos_server.yml",
        ),
        _ => error,
    })
}

fn set(fault: &Fault) -> Result<()> {
    let rank = rank(&fault.rank)?;
    let (often, times) = match fault.frequency.as_str() {
        "once" => (ONCE, 1),
        "always" => (ALWAYS, 0),
        number => (SOME, self::number("--frequency", number)?),
    };
    if fault.value != "none" {
        tell(rank, daos_api::Fault::Value(number("--value", &fault.value)?))?;
    }
    tell(rank, daos_api::Fault::Place(place(&fault.location)? | often, times))
}

fn place(text: &str) -> Result<u64> {
    if let Some((_, place)) = PLACES.iter().find(|(name, _)| *name == text) {
        return Ok(*place);
    }
    let known = || PLACES.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
    let number = number("--location", text).ok().filter(|number| PLACES.iter().any(|(_, place)| place == number));
    number.ok_or_else(|| Der::INVAL.err(format!("--location {text:?}: engines make these faults: {}", known())))
}

/// A rank, or all.
fn rank(text: &str) -> Result<Option<u32>> {
    match text {
        "all" | "-1" => Ok(None),
        rank => rank.parse().map(Some).map_err(|_| Der::INVAL.err(format!("--rank {rank:?}: expected a rank, or all"))),
    }
}

fn number(option: &str, text: &str) -> Result<u64> {
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    number.map_err(|_| Der::INVAL.err(format!("{option} {text:?}: expected a number")))
}
