//! How results look, for people and as JSON.

use base64::prelude::*;
use daos_api::Quota;
use daos_api::{ContAccess, ContInfo, DfsAttributes, Snapshot, SystemInfo};
use daos_cli::{Outcome, Table};
use daos_common::data_format::DataFormat;
use daos_common::props::PropValue;
use daos_common::props::{self, CONT_LAYOUTS, Info as Property, Json};
use daos_common::props::{Prop, co};
use daos_common::size::print_size;
use daos_common::{Result, hlc, oclass};
use daos_dfs::ops::info::Info;
use serde_json::{Value, json};
use uuid::Uuid;

/// A container with everything that is known of it.
#[derive(Clone, Debug)]
pub struct ContView {
    /// UUID of its pool.
    pub pool: Uuid,
    /// Label; empty when it has none.
    pub label: String,
    /// What the query told.
    pub info: ContInfo,
    /// Number of its layout.
    pub layout: u64,
    /// Redundancy factor.
    pub redundancy: u64,
    /// Whether it lost more than its redundancy covers.
    pub unclean: bool,
    /// Whether it has a loss record, or is about to get one.
    pub has_lost_data: bool,
    /// How it was made, if it is a POSIX container.
    pub posix: Option<DfsAttributes>,
    /// Its encryption, compression and data format.
    pub storage: Vec<Prop>,
    /// Of bytes and of objects.
    pub quotas: [Option<Quota>; 2],
}

/// The name of a container layout.
pub fn layout_name(number: u64) -> &'static str {
    CONT_LAYOUTS.iter().find(|(_, known)| *known == number).map_or("unknown", |(name, _)| name)
}

/// Aligned `name : value` lines.
fn lines(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    rows.iter().map(|(name, value)| format!("  {name:<width$} : {value}\n")).collect()
}

/// What `container query` and `container create` show.
pub fn container(view: &ContView) -> Outcome {
    let health = if view.unclean { "UNCLEAN" } else { "HEALTHY" };
    let mut rows = vec![
        ("Container UUID", view.info.uuid.to_string()),
        ("Container Label", view.label.clone()),
        ("Container Type", layout_name(view.layout).to_string()),
        ("Pool UUID", view.pool.to_string()),
        ("Container redundancy factor", view.redundancy.to_string()),
        ("Number of open handles", view.info.handles.to_string()),
        ("Latest open time", time(view.info.open_time)),
        ("Latest close/modify time", time(view.info.modify_time)),
        ("Number of snapshots", view.info.snapshots.to_string()),
        ("Health", health.to_string()),
    ];
    rows.retain(|(name, value)| *name != "Container Label" || !value.is_empty());
    if let Some(posix) = &view.posix {
        rows.push(("Object Class", class_name(posix.class)));
        rows.push(("Dir Object Class", class_name(posix.dir_class)));
        rows.push(("File Object Class", class_name(posix.file_class)));
        rows.push(("Chunk Size", print_size(posix.chunk_bytes)));
        if !posix.hints.is_empty() {
            rows.push(("Hints", posix.hints.clone()));
        }
    }
    let mut json = json!({
        "pool_uuid": view.pool.to_string(),
        "container_uuid": view.info.uuid.to_string(),
        "latest_snapshot": if view.info.last_snapshot == 0 { String::new() } else { time(view.info.last_snapshot) },
        "redundancy_factor": view.redundancy,
        "num_handles": view.info.handles,
        "num_snapshots": view.info.snapshots,
        "open_time": time(view.info.open_time),
        "close_modify_time": time(view.info.modify_time),
        "container_type": layout_name(view.layout),
        "health": health,
    });
    if !view.label.is_empty() {
        json["container_label"] = json!(view.label);
    }
    if let Some(posix) = &view.posix {
        json["chunk_size"] = json!(posix.chunk_bytes);
        json["object_class"] = json!(class_name(posix.class));
        json["dir_object_class"] = json!(class_name(posix.dir_class));
        json["file_object_class"] = json!(class_name(posix.file_class));
        json["cons_mode"] = json!(posix.mode);
        if !posix.hints.is_empty() {
            json["hints"] = json!(posix.hints);
        }
    }
    if view.has_lost_data {
        rows.push(("Lost data", "see daos container list-lost".to_owned()));
        json["lost_data"] = json!(true);
    }
    add_storage(&view.storage, &mut rows, &mut json);
    if let [Some(Quota { used, limit }), _] = view.quotas {
        rows.push(("Quota of bytes", format!("{} of {} used", print_size(used), print_size(limit))));
        (json["used_bytes"], json["quota_bytes"]) = (json!(used), json!(limit));
    }
    if let [_, Some(Quota { used, limit })] = view.quotas {
        rows.push(("Quota of objects", format!("{used} of {limit} used")));
        (json["used_objects"], json["quota_objects"]) = (json!(used), json!(limit));
    }
    Outcome::new(json, lines(&rows))
}

/// Adds the encryption and compression that a container has, or a warning if it only has the properties.
fn add_storage(storage: &[Prop], rows: &mut Vec<(&str, String)>, json: &mut Value) {
    if let Some(warning) = props::stored_as_written(storage) {
        json["warning"] = json!(warning);
        return rows.push(("Warning", warning.to_owned()));
    }
    let master =
        DataFormat::parse(props::text(storage, co::DATA_FORMAT)).ok().and_then(|format| Some(format.key?.master));
    for prop in storage.iter().filter(|prop| matches!(prop.value, PropValue::Number(1..))) {
        let Ok(info) = props::by_number(prop.number) else { continue };
        let mut text = props::print_value(info, &prop.value);
        json[info.key] = json!(text);
        if let (co::ENCRYPT, Some(master)) = (prop.number, &master) {
            json["master_key"] = json!(master);
            text = format!("{text}, master key {master}");
        }
        rows.push((info.description, text));
    }
}

fn class_name(id: u32) -> String {
    if id == 0 { "UNKNOWN".into() } else { oclass::name(id) }
}

/// A time of the hybrid clock in UTC; "never" for 0.
fn time(hlc: u64) -> String {
    if hlc == 0 {
        return "never".into();
    }
    daos_cli::utc(std::time::UNIX_EPOCH + hlc::to_unix(hlc))
}

/// What `filesystem get-attr` shows.
pub fn file_attributes(info: &Info, directory: bool) -> Outcome {
    let oid = format!("{}.{}", info.oid.hi, info.oid.lo);
    let mut text = format!("OID = {oid}\nObject Class = {}\n", class_name(info.class));
    if !directory {
        text.push_str(&format!("Object Chunk Size = {}\n", info.chunk_bytes));
        return Outcome::new(
            json!({ "oid": oid, "oclass": class_name(info.class), "chunk_size": info.chunk_bytes }),
            text,
        );
    }
    let (dirs, files) = (class_name(info.dir_class), class_name(info.file_class));
    text.push_str(&format!("Directory Creation Object Class = {dirs}\nFile Creation Object Class = {files}\n"));
    text.push_str(&format!("File Creation Chunk Size = {}\n", info.chunk_bytes));
    let json = json!({
        "object": { "oid": oid, "oclass": class_name(info.class) },
        "directory": { "dir_oclass": dirs, "file_oclass": files, "chunk_size": info.chunk_bytes },
    });
    Outcome::new(json, text)
}

/// What `container create-snap` shows.
pub fn snapshot(made: &Snapshot) -> Outcome {
    let (epoch, time) = (made.epoch, time(made.epoch));
    Outcome::new(snapshot_json(made), format!("snapshot/epoch {epoch:#x} has been created (timestamp: {time})"))
}

/// What `container list-snap` shows.
pub fn snapshots(found: &[Snapshot]) -> Outcome {
    let json: Vec<Value> = found.iter().map(snapshot_json).collect();
    if found.is_empty() {
        return Outcome::new(json!(json), "No snapshots.");
    }
    let mut table = Table::new(&["Timestamp", "Epoch", "Name"]);
    for snapshot in found {
        table.row([time(snapshot.epoch), format!("{:#x}", snapshot.epoch), snapshot.name.clone()]);
    }
    Outcome::new(json!(json), table.render())
}

fn snapshot_json(snapshot: &Snapshot) -> Value {
    let mut json = json!({ "epoch": snapshot.epoch, "timestamp": time(snapshot.epoch) });
    if !snapshot.name.is_empty() {
        json["name"] = json!(snapshot.name);
    }
    json
}

/// What a verbose list tells of a container that can be opened.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub struct Details {
    pub layout: u64,
    pub used_bytes: Option<u64>,
}

/// What `container list` shows. `layouts`: that of each, where the user may know it, if they were asked for.
pub fn containers(pool: &str, found: &[(Uuid, String)], details: Option<&[Option<Details>]>) -> Outcome {
    let mut table =
        Table::new(if details.is_some() { &["UUID", "Label", "Layout", "Used"] } else { &["UUID", "Label"] });
    let mut json = Vec::new();
    for (at, (uuid, label)) in found.iter().enumerate() {
        let details = details.and_then(|all| all[at]);
        let (layout, used) = (details.map(|it| layout_name(it.layout)), details.and_then(|it| it.used_bytes));
        table.row([
            uuid.to_string(),
            label.clone(),
            layout.unwrap_or("-").into(),
            used.map_or("-".into(), daos_common::size::print_size_decimal),
        ]);
        json.push(json!({ "uuid": uuid.to_string(), "label": label }));
        if let Some(layout) = layout {
            json[at]["container_type"] = json!(layout);
            json[at]["used_bytes"] = json!(used);
        }
    }
    match found.is_empty() {
        true => Outcome::new(json!(json), "No containers."),
        false => Outcome::new(json!(json), format!("Containers in pool {pool}:\n{}", table.render())),
    }
}

/// What `list-attr` shows: names, with values when there are any.
pub fn attributes(of: &str, found: &[(String, Option<Vec<u8>>)]) -> Outcome {
    let json: Vec<Value> = match found.iter().all(|(_, value)| value.is_none()) {
        true => found.iter().map(|(name, _)| json!(name)).collect(),
        false => found.iter().map(|(name, value)| attribute_json(name, value.as_deref().unwrap_or_default())).collect(),
    };
    if found.is_empty() {
        return Outcome::new(json!(json), format!("No attributes found on {of}."));
    }
    let with_values = found.iter().any(|(_, value)| value.is_some());
    let mut table = Table::new(if with_values { &["Name", "Value"] } else { &["Name"] });
    for (name, value) in found {
        let value = value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned()).unwrap_or_default();
        table.row([name.clone(), value]);
    }
    Outcome::new(json!(json), format!("Attributes for {of}:\n{}", table.render()))
}

/// The JSON of an attribute: its value, any bytes, in base64.
pub fn attribute_json(name: &str, value: &[u8]) -> Value {
    json!({ "name": name, "value": BASE64_STANDARD.encode(value) })
}

/// What `get-prop` shows.
pub fn properties(of: &str, found: &[(&'static Property, Option<PropValue>)]) -> Outcome {
    let mut table = Table::new(&["Name", "Value"]);
    let mut list = Vec::new();
    for (info, value) in found {
        let (text, json) = match value {
            None => ("not set".to_string(), Value::Null),
            Some(value) => (props::print_value(info, value), prop_json(props::json_value(info, value))),
        };
        // Its description lists all types, and would double the width of the column.
        let title = if info.number == props::co::LAYOUT_TYPE { "Layout Type" } else { info.description };
        table.row([format!("{title} ({})", info.key), text]);
        list.push(json!({ "name": info.key, "description": info.description, "value": json }));
    }
    Outcome::new(json!(list), format!("Properties for {of}\n{}", table.render()))
}

fn prop_json(value: Json) -> Value {
    match value {
        Json::Number(number) => json!(number),
        Json::Text(text) => json!(text),
        Json::Texts(texts) => json!(texts),
        Json::Numbers(numbers) => json!(numbers),
    }
}

/// What `get-acl` shows.
///
/// # Errors
/// INVAL: an entry that has no text.
pub fn access(access: &ContAccess, verbose: bool) -> Result<Outcome> {
    let entries = access.acl.to_texts()?;
    let text = daos_cli::acl::text(&access.owner, &access.group, &entries, verbose);
    let json = json!({ "entries": entries, "owner_user": access.owner, "owner_group": access.group });
    Ok(Outcome::new(json, text))
}

/// What `system query` shows.
pub fn system(info: &SystemInfo) -> Outcome {
    let rank = |(rank, uri): &(u32, String)| json!({ "rank": rank, "uri": uri });
    let management: Vec<Value> =
        info.ranks.iter().filter(|(rank, _)| info.management_ranks.contains(rank)).map(rank).collect();
    let json = json!({
        "system_name": info.name,
        "fabric_provider": info.provider,
        "agent_path": info.agent,
        "rank_uris": info.ranks.iter().map(rank).collect::<Vec<_>>(),
        "access_point_rank_uris": management,
    });
    let mut text = format!("connected to DAOS system:\n  name: {}\n", info.name);
    text.push_str(&format!("  fabric provider: {}\n  agent: {}\n  access point ranks:\n", info.provider, info.agent));
    for (rank, uri) in info.ranks.iter().filter(|(rank, _)| info.management_ranks.contains(rank)) {
        text.push_str(&format!("    {rank}: {uri}\n"));
    }
    text.push_str("  rank URIs:\n");
    for (rank, uri) in &info.ranks {
        text.push_str(&format!("    {rank}: {uri}\n"));
    }
    Outcome::new(json, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Aim: a POSIX container shows how it was made, another doesn't; times are in UTC.
    #[test]
    fn a_container() {
        let opened = hlc::from_unix(Duration::from_secs(1_709_251_199)); // the last second of a leap February
        let mut view = ContView {
            storage: Vec::new(),
            quotas: [None; 2],
            pool: Uuid::from_u128(7),
            label: "home".into(),
            info: ContInfo {
                uuid: Uuid::from_u128(8),
                last_snapshot: 0,
                handles: 1,
                snapshots: 0,
                open_time: opened,
                modify_time: 0,
            },
            layout: 1,
            redundancy: 0,
            unclean: false,
            has_lost_data: false,
            posix: Some(DfsAttributes { chunk_bytes: 1 << 20, class: 1 << 24 | 0xffff, ..Default::default() }),
        };
        let outcome = container(&view);
        assert!(outcome.text.contains("Chunk Size") && outcome.text.contains("1.0 MiB"), "{}", outcome.text);
        assert_eq!(outcome.json["open_time"], "2024-02-29T23:59:59Z");
        assert_eq!((&outcome.json["container_type"], &outcome.json["object_class"]), (&json!("POSIX"), &json!("SX")));
        view.posix = None;
        assert!(container(&view).json["chunk_size"].is_null());
    }

    /// Aim: attributes with and without values, and none.
    #[test]
    fn attribute_lists() {
        let names = attributes("pool tank", &[("a".into(), None)]);
        assert_eq!((names.json, names.text.as_str()), (json!(["a"]), "Attributes for pool tank:\nName\n----\na\n"));
        let values = attributes("pool tank", &[("a".into(), Some(b"foo".to_vec()))]);
        assert_eq!(values.json, json!([{"name": "a", "value": "Zm9v"}]));
        assert!(attributes("pool tank", &[]).text.contains("No attributes"));
    }
}
