//! `daos container list-objects`, `stat` and `check`, and `daos object query`.

use crate::object_table::each_object;
use crate::{Open, Tool, lost};
use daos_api::{ContRef, ObjectTable};
use daos_cli::{Meter, Outcome, Table};
use daos_common::head::HEAD_BYTES;
use daos_common::oclass;
use daos_common::{Der, ObjectId, Result};
use daos_dfs::admin::damage::Finding;
use daos_tool::cli::ContArgs;
use daos_tool::options;
use serde_json::json;
use std::collections::{BTreeMap, HashSet};
use std::time::Instant;

impl Tool {
    /// Lists the objects of a snapshot, or of a container as it is now.
    pub fn list_objects(&self, which: &ContArgs, epoch: Option<&str>) -> Result<Outcome> {
        let epoch = epoch.map(options::epoch).transpose()?;
        self.on_cont(which, Open::Write, |cont, _| {
            let mut found = Vec::new();
            each_object(&table(cont, epoch)?, |oid| {
                found.push(oid);
                Ok(())
            })?;
            found.sort_unstable_by_key(|oid| (oid.hi, oid.lo));
            let mut table = Table::new(&["Object", "Class"]);
            found.iter().for_each(|oid| table.row([oid.to_string(), oclass::name(oid.class())]));
            let json: Vec<String> = found.iter().map(ObjectId::to_string).collect();
            let text = if found.is_empty() { "No objects.".to_owned() } else { table.render() };
            Ok(Outcome::new(json!(json), text).with_failure(lost::incomplete(cont)?))
        })
    }

    /// Counts the objects by class.
    pub fn count_objects(&self, which: &ContArgs) -> Result<Outcome> {
        self.on_cont(which, Open::Write, |cont, _| {
            let (mut classes, mut total) = (BTreeMap::new(), 0);
            each_object(&table(cont, None)?, |oid| {
                *classes.entry(oclass::name(oid.class())).or_insert(0u64) += 1;
                total += 1;
                Ok(())
            })?;
            let mut table = Table::new(&["Class", "Objects"]);
            classes.iter().for_each(|(class, count)| table.row([class.clone(), count.to_string()]));
            let text = format!("{total} objects\n{}", if total > 0 { table.render() } else { String::new() });
            Ok(Outcome::new(json!({ "objects": total, "classes": classes }), text)
                .with_failure(lost::incomplete(cont)?))
        })
    }

    /// Tells where the shards of an object are.
    pub fn query_object(&self, which: &ContArgs, oid: Option<&str>) -> Result<Outcome> {
        let oid = options::oid(oid.ok_or_else(|| Der::INVAL.err("name an object: HI.LO"))?)?;
        self.on_cont(which, Open::Read, |cont, _| {
            let (mut json, mut text) = describe_layout(cont, oid)?;
            if let Some(head) = cont.head_of(oid)? {
                let (of_head, lines) = describe_layout(cont, head)?;
                json["head"] = of_head;
                text.push_str(&format!("head, which holds the file up to {} KiB:\n{lines}", HEAD_BYTES >> 10));
            }
            Ok(Outcome::new(json, text))
        })
    }

    /// Compares the shards of all objects of a snapshot, or of a container as it is now.
    pub fn check_objects(&self, which: &ContArgs, epoch: Option<&str>) -> Result<Outcome> {
        let epoch = epoch.map(options::epoch).transpose()?;
        self.on_pool_and_cont(which, Open::Write, |pool, cont, place| {
            let (table, began) = (table(cont, epoch)?, Instant::now());
            let (meter, mut checked) = (Meter::of_objects(format!("checking {place}"), self.json), 0);
            // Only their names tell of objects that are wholly lost.
            let incomplete = lost::incomplete(cont)?;
            let by_path = if incomplete.is_some() { lost::lost_paths(pool, cont, table.epoch())? } else { None };
            let (incomplete, mut wrong) = (incomplete.filter(|_| by_path.is_none()), by_path.unwrap_or_default());
            let known: HashSet<ObjectId> = wrong.iter().map(|finding| finding.oid).collect();
            each_object(&table, |oid| {
                if !known.contains(&oid) {
                    wrong.extend(Finding::verify(cont, oid, table.epoch(), b"")?);
                }
                checked += 1;
                meter.show_objects(checked);
                Ok(())
            })?;
            drop(meter);let unnamed = lost::add_paths(pool, cont, table.epoch(), &mut wrong).err();
            let seconds = began.elapsed().as_secs_f64();
            let mut text = format!("{checked} objects checked in {seconds:.1} s, {} are inconsistent\n", wrong.len());
            wrong.iter().for_each(|finding| text.push_str(&format!("  {finding}\n")));
            let (inconsistent, speed) = (wrong.len(), checked as f64 / seconds);
            text.push_str(&format!("checked: {checked}\nskipped: 0\ninconsistent: {inconsistent}\n"));
            text.push_str(&format!("run_time: {seconds:.0} seconds\nscan_speed: {speed:.0} objs/sec\n"));
            let oids: Vec<String> = wrong.iter().map(|finding| finding.oid.to_string()).collect();
            let json = json!({ "checked": checked, "inconsistent": oids, "findings": lost::as_json(&wrong), "seconds": seconds });
            let failure = wrong.first().map(|first| match first.error.code() {
                Der::MISMATCH => Der::MISMATCH.err("the shards of some objects differ; if a second check names them too, replace them"),
                code => code.err("the shards of some objects differ, or can't be read"),
            });
            Ok(Outcome::new(json, text).with_failure(incomplete.or(unnamed).or(failure)))
        })
    }
}

/// An object's layout as JSON and as text.
fn describe_layout(cont: ContRef, oid: ObjectId) -> Result<(serde_json::Value, String)> {
    let layout = cont.layout(oid).map_err(|error| error.at(format!("object {oid}")))?;
    let mut text = format!("oid: {oid} ver {} grp_nr: {}\n", layout.version, layout.groups.len());
    let mut shards = Vec::new();
    for (number, group) in layout.groups.iter().enumerate() {
        text.push_str(&format!("grp: {number}\n"));
        for (shard, place) in group.iter().enumerate() {
            text.push_str(&format!("replica {shard} {}:{}\n", place.rank, place.target));
        }
        let places = group.iter().map(|place| json!({ "rank": place.rank, "target": place.target }));
        shards.push(json!({ "replicas": places.collect::<Vec<_>>() }));
    }
    let class = oclass::name(oid.class());
    Ok((json!({ "oid": oid.to_string(), "version": layout.version, "class": class, "shards": shards }), text))
}

fn table(cont: ContRef, epoch: Option<u64>) -> Result<ObjectTable> {
    epoch.map_or_else(|| ObjectTable::new(cont), |epoch| ObjectTable::of_snapshot(cont, epoch))
}
