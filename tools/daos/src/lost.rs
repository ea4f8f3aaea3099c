//! `daos container list-lost` and `forget-lost`.

use crate::object_table::each_object;
use crate::{Open, Tool, files};
use daos_api::{ContRef, NO_TX, ObjectTable, PoolRef, PropList};
use daos_cli::Outcome;
use daos_common::props::co;
use daos_common::{Der, Error, Result, health, lost, props};
use daos_dfs::admin::damage;
use daos_dfs::admin::damage::Finding;
use daos_dfs::layout::ids::prop::LAYOUT_POSIX;
use daos_tool::cli::ContArgs;
use daos_tool::options;
use serde_json::{Value, json};

impl Tool {
    /// Lists what has lost data; fails if anything has, or may have.
    pub fn list_lost(&self, which: &ContArgs) -> Result<Outcome> {
        self.on_pool_and_cont(which, Open::Write, |pool, cont, _| {
            if !has_record(cont)? {
                return Ok(Outcome::new(json!({ "complete": true, "objects": [] }), "No data is lost."));
            }
            if has_original_times(cont)? {
                daos_cli::warn(
                    "the container was received from a backup, and may have lost original times: sound files then show the time of \
                     the receive; receive it again to get them back",
                );
            }
            let by_path = lost_paths(pool, cont, u64::MAX)?;
            let is_complete = by_path.is_some();
            let found = by_path.map_or_else(|| lost_objects(cont), Ok)?;
            let mut text: String = found.iter().map(|finding| format!("{finding}\n")).collect();
            let failure = match found.len() {
                _ if !is_complete => {
                    Some(Der::DATA_LOSS.err("objects that are wholly lost can't be listed, but reading them fails"))
                }
                0 => None,
                1 => Some(Der::DATA_LOSS.err("one file or directory is damaged")),
                count => Some(Der::DATA_LOSS.err(format!("{count} files and directories are damaged"))),
            };
            if failure.is_none() {
                text.push_str(
                    "No file or directory is damaged now; `daos container forget-lost` drops the record of the loss.",
                );
            }
            Ok(Outcome::new(json!({ "complete": is_complete, "objects": as_json(&found) }), text).with_failure(failure))
        })
    }

    /// Has what is left of lost data be read.
    pub fn forget_lost(&self, which: &ContArgs, oid: Option<&str>) -> Result<Outcome> {
        let oid = oid.map(options::oid).transpose()?;
        self.on_cont(which, Open::Write, |cont, place| {
            let what = oid.map_or(place, |oid| format!("object {oid}"));
            if !has_record(cont)? || !oid.map_or(Ok(true), |oid| cont.has_lost(oid, NO_TX))? {
                return Ok(Outcome::new(Value::Null, format!("No data of {what} is lost.")));
            }
            cont.forget_losses(oid)?;
            Ok(Outcome::new(Value::Null, format!("What is left of {what} is read without errors from now on.")))
        })
    }
}

/// Why a table of a container's objects may lack some.
pub fn incomplete(cont: ContRef) -> Result<Option<Error>> {
    let losses = cont.losses()?;
    Ok((losses.recorded.is_some() || losses.is_pending).then(lost::objects_unknown))
}

/// Whether a container has a loss record. Fails while that isn't decided.
fn has_record(cont: ContRef) -> Result<bool> {
    let mut status = PropList::query(&[co::STATUS]);
    let info = cont.query(&mut status)?;
    if props::unpack_status(status.number(co::STATUS).unwrap_or(0)).0 == props::STATUS_UNCLEAN {
        return Err(health::unclean(info.uuid));
    }
    let losses = cont.losses()?;
    if losses.is_pending {
        return Err(Der::BUSY.err("it is being recovered from a loss; wait until the pool's rebuild is done"));
    }
    Ok(losses.recorded.is_some())
}

/// The damaged files and directories at an epoch; `None` if it is no POSIX container.
pub fn lost_paths(pool: PoolRef, cont: ContRef, epoch: u64) -> Result<Option<Vec<Finding>>> {
    is_posix(cont)?.then(|| damage::list_lost(pool, cont, epoch).map_err(files::error)).transpose()
}

/// In a POSIX container, gives findings the paths of their objects.
pub fn add_paths(pool: PoolRef, cont: ContRef, epoch: u64, findings: &mut [Finding]) -> Result<()> {
    match !findings.is_empty() && is_posix(cont)? {
        true => damage::add_paths(pool, cont, epoch, findings).map_err(files::error),
        false => Ok(()),
    }
}

fn has_original_times(cont: ContRef) -> Result<bool> {
    let mut class = PropList::query(&[co::TIMES_CLASS]);
    cont.query(&mut class)?;
    Ok(class.number(co::TIMES_CLASS).is_some_and(|class| class != 0))
}

fn is_posix(cont: ContRef) -> Result<bool> {
    let mut layout = PropList::query(&[co::LAYOUT_TYPE]);
    cont.query(&mut layout)?;
    Ok(layout.number(co::LAYOUT_TYPE) == Some(LAYOUT_POSIX))
}

/// The objects that have lost data, of those that any shard is left of.
fn lost_objects(cont: ContRef) -> Result<Vec<Finding>> {
    let mut found = Vec::new();
    each_object(&ObjectTable::new(cont)?, |oid| {
        found.extend(Finding::probe(cont, oid, NO_TX, b"")?);
        Ok(())
    })?;
    found.sort_by_key(|finding| (finding.oid.hi, finding.oid.lo));
    Ok(found)
}

/// Findings as JSON.
pub fn as_json(found: &[Finding]) -> Value {
    let one = |Finding { oid, path, error }: &Finding| {
        let path = (!path.is_empty()).then(|| String::from_utf8_lossy(path));
        json!({ "oid": oid.to_string(), "path": path, "status": error.code().rc(), "error": error.message() })
    };
    found.iter().map(one).collect()
}
