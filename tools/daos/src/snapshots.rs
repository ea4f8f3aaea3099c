//! `daos container create-snap`, `list-snap`, `destroy-snap`, `rollback`.

use crate::dfuse::once_closed;
use crate::{Open, Tool};
use daos_api::{ContRef, Snapshot};
use daos_cli::Outcome;
use daos_common::{Der, Result};
use daos_tool::cli::ContArgs;
use daos_tool::{options, view};
use serde_json::Value;

impl Tool {
    pub fn create_snap(&self, which: &ContArgs, name: Option<&str>) -> Result<Outcome> {
        self.on_cont(which, Open::Write, |cont, _| {
            let epoch = cont.create_snapshot(name)?;
            Ok(view::snapshot(&Snapshot { epoch, name: name.unwrap_or_default().to_owned() }))
        })
    }

    pub fn list_snap(&self, which: &ContArgs) -> Result<Outcome> {
        self.on_cont(which, Open::Read, |cont, _| Ok(view::snapshots(&cont.snapshots()?)))
    }

    /// Removes those of `epochs`, one or a range, or the one of a name.
    pub fn destroy_snap(&self, which: &ContArgs, epochs: Option<&str>, name: Option<&str>) -> Result<Outcome> {
        let range = epochs.map(options::epochs).transpose()?;
        self.on_cont(which, Open::Write, |cont, _| {
            let (first, last) = match range {
                Some(range) => range,
                None => by_name(cont, name).map(|epoch| (epoch, epoch))?,
            };
            cont.destroy_snapshots(first, last)?;
            Ok(Outcome::new(Value::Null, ""))
        })
    }

    pub fn rollback(&self, which: &ContArgs, epoch: Option<&str>, name: Option<&str>) -> Result<Outcome> {
        let epoch = epoch.map(options::epoch).transpose()?;
        self.on_cont(which, Open::Write, |cont, _| {
            let epoch = epoch.map_or_else(|| by_name(cont, name), Ok)?;
            once_closed(|| cont.roll_back(epoch))?;
            Ok(Outcome::new(Value::Null, ""))
        })
    }
}

fn by_name(cont: ContRef, name: Option<&str>) -> Result<u64> {
    let name = name.unwrap_or_default();
    let found = cont.snapshots()?.into_iter().find(|snapshot| snapshot.name == name && !name.is_empty());
    found
        .map(|snapshot| snapshot.epoch)
        .ok_or_else(|| Der::NONEXIST.err(format!("there is no snapshot {name:?}; see `daos container list-snap`")))
}
