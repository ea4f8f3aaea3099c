//! `ls`: a line for each item, indented by level; as JSON, a tree.

use crate::path::{Target, key_text, object_text, step};
use daos_common::{IodKind, Result};
use daos_vos::{Item, Stored, TreePlace, VosPool};
use serde_json::{Value, json};
use std::io::Write;

/// What to list.
#[derive(Clone, Copy)]
pub struct Listing<'a> {
    pub pool: &'a VosPool,
    pub recursive: bool,
    pub details: bool,
}

impl Listing<'_> {
    /// Writes the items below a place as text.
    ///
    /// # Errors
    /// `DF_INVAL`: damage; `IO`: `out`.
    pub fn print(&self, place: &TreePlace, indent: usize, out: &mut dyn Write) -> Result<()> {
        let (mut number, mut result) = (0, Ok(()));
        self.pool.inspect().items(place, &mut |item| {
            let text = self.text(place, &item);
            result = writeln!(out, "{:indent$}[{number}] {text}", "").map_err(Into::into);
            number += 1;
            if let Some(below) = self.below(place, item).filter(|_| result.is_ok()) {
                result = self.print(&below, indent + 2, out);
            }
            result.is_ok()
        })?;
        result
    }

    /// The items below a place as JSON.
    ///
    /// # Errors
    /// `DF_INVAL`: damage.
    pub fn json(&self, place: &TreePlace) -> Result<Value> {
        let (mut all, mut result) = (Vec::new(), Ok(()));
        self.pool.inspect().items(place, &mut |item| {
            let mut value = as_json(place, &item);
            if let Some(below) = self.below(place, item) {
                match self.json(&below) {
                    Ok(items) => value["items"] = items,
                    Err(error) => result = Err(error),
                }
            }
            all.push(value);
            result.is_ok()
        })?;
        result.map(|()| Value::Array(all))
    }

    fn below(&self, place: &TreePlace, item: Item) -> Option<TreePlace> {
        if !self.recursive || matches!(item, Item::Single { .. } | Item::Extent { .. }) {
            return None;
        }
        let mut target = Target { place: place.clone(), version: None };
        step(&mut target, item);
        Some(target.place)
    }

    fn text(&self, place: &TreePlace, item: &Item) -> String {
        let stored = |stored: &Stored| match (self.details, stored) {
            (_, Stored::Punched) => ", punched".to_owned(),
            (false, _) => String::new(),
            (_, Stored::Elsewhere) => ", with other shards".to_owned(),
            (true, Stored::Arena(offset)) => format!(", at {offset} of the arena"),
            (true, Stored::Blob(offset)) => format!(", at {offset} of the data tier"),
        };
        match item {
            Item::Container(container) => container.to_string(),
            Item::Object { oid, newest_epoch } if self.details => {
                format!("{} (type {}, written until epoch {newest_epoch})", object_text(*oid), oid.oid.type_byte())
            }
            Item::Object { oid, .. } => object_text(*oid),
            Item::Key { key, kind } => {
                let kind = match kind {
                    Some(IodKind::Single) => " (SV)",
                    Some(IodKind::Array) => " (ARRAY)",
                    None => "",
                };
                format!("{} ({}){kind}", printed(place, key), key.len())
            }
            Item::Single { epoch, size, stored: at } => {
                format!("Single Value (Length: {size} bytes, Epoch: {epoch}{})", stored(at))
            }
            Item::Extent { epoch, recx, record_bytes, stored: at } => {
                let last = recx.idx + recx.nr.max(1) - 1;
                format!(
                    "Array Value (Length: {} records, Record Indexes: {{{}-{last}}}, Record Size: {record_bytes}, \
                     Epoch: {epoch}{})",
                    recx.nr,
                    recx.idx,
                    stored(at)
                )
            }
        }
    }
}

/// A key right below a place.
fn printed(place: &TreePlace, key: &[u8]) -> String {
    let oid = place.object.map(|object| object.oid).unwrap_or_default();
    let order = if place.dkey.is_none() { oid.dkey_order() } else { oid.akey_order() };
    key_text(order, key)
}

fn as_json(place: &TreePlace, item: &Item) -> Value {
    let stored = |stored: &Stored| match stored {
        Stored::Punched => json!(null),
        Stored::Elsewhere => json!({ "tier": "other shards" }),
        Stored::Arena(offset) => json!({ "tier": "arena", "offset": offset }),
        Stored::Blob(offset) => json!({ "tier": "data", "offset": offset }),
    };
    match item {
        Item::Container(container) => json!({ "container": container.to_string() }),
        Item::Object { oid, newest_epoch } => json!({ "object": object_text(*oid), "newest_epoch": newest_epoch }),
        Item::Key { key, kind } => {
            let level = if place.dkey.is_none() { "dkey" } else { "akey" };
            let kind = kind.map(|kind| if kind == IodKind::Single { "single" } else { "array" });
            json!({ level: printed(place, key), "bytes": key.len(), "kind": kind })
        }
        Item::Single { epoch, size, stored: at } => json!({ "epoch": epoch, "bytes": size, "stored": stored(at) }),
        Item::Extent { epoch, recx, record_bytes, stored: at } => json!({
            "epoch": epoch,
            "first_record": recx.idx,
            "records": recx.nr,
            "record_bytes": record_bytes,
            "stored": stored(at),
        }),
    }
}
