//! The open store, and what each command does with it.

use crate::cli::Command;
use crate::listing::Listing;
use crate::path::{Named, Target, parse};
use crate::values::{self, DataTier};
use daos_cli::{Outcome, Table};
use daos_common::{Der, Error, Result, hex};
use daos_vos::{Durability, TxState, VosCont, VosPool};
use serde_json::{Value, json};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Values of more bytes are shown in part.
const SHOWN: usize = 4096;

struct Store {
    pool: VosPool,
    /// Number of the target, which the file's name says.
    target: u32,
    write: bool,
}

/// A row of commands on one store after another.
pub struct Session<'a> {
    pub json: bool,
    data_device: Option<PathBuf>,
    store: Option<Store>,
    /// Where lists go that may be long.
    out: &'a mut dyn Write,
}

impl<'a> Session<'a> {
    /// One with no store open.
    pub fn new(json: bool, data_device: Option<PathBuf>, out: &'a mut dyn Write) -> Session<'a> {
        Session { json, data_device, store: None, out }
    }

    /// Opens a store in place of the one before.
    ///
    /// # Errors
    /// As [`VosPool::open`].
    pub fn open(&mut self, path: &Path, write: bool) -> Result<()> {
        self.store = None;
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let target = name.rsplit_once('-').and_then(|(_, number)| number.parse().ok()).unwrap_or(0);
        let durability = if write { Durability::Power } else { Durability::Scratch };
        self.store = Some(Store { pool: VosPool::open(path, durability)?, target, write });
        Ok(())
    }

    /// Carries a command out.
    ///
    /// # Errors
    /// Those of the command; `INVAL`: it needs a store and none is open; `NO_PERM`: it changes one that is open to look at.
    pub fn run(&mut self, command: Command) -> Result<Outcome> {
        match command {
            Command::Version => {
                let version = env!("CARGO_PKG_VERSION");
                Ok(Outcome::new(json!({ "name": "ddb", "version": version }), format!("ddb version {version}")))
            }
            Command::Open { write_mode, path } => {
                self.open(&path, write_mode)?;
                Ok(Outcome::default())
            }
            Command::Close => {
                self.store = None;
                Ok(Outcome::default())
            }
            Command::Ls { recursive, details, path } => self.ls(&path, recursive, details),
            Command::SuperblockDump => self.superblock(),
            Command::Check => Ok(check(&self.pool()?.check())),
            Command::ValueDump { path, dst } => self.value_dump(&path, dst.as_deref()),
            Command::ValueLoad { src, dst } => {
                let data = std::fs::read(&src).map_err(|error| Error::from(error).at(src.display()))?;
                let (len, pool) = (data.len(), self.pool_to_change()?);
                let epoch = values::load(pool, &parse(pool, &dst)?, data)?;
                let text = format!("{len} bytes stored at epoch {epoch}");
                Ok(Outcome::new(json!({ "bytes": len, "epoch": epoch }), text))
            }
            Command::Rm { path } => {
                let pool = self.pool_to_change()?;
                let place = whole(&parse(pool, &path)?)?;
                pool.inspect().remove(&place)?;
                Ok(Outcome::new(json!({ "removed": place.to_string() }), format!("removed {place}")))
            }
            Command::IlogDump { path } => self.ilog_dump(&path),
            Command::DtxDump { active, committed, path } => self.dtx_dump(&path, active == committed, active),
            Command::DtxActAbort { path, dtx_id } => {
                let aborted = container(self.pool_to_change()?, &path)?.dtx().abort_prepared(dtx_id)?;
                let missing = || Der::NONEXIST.err(format!("no transaction {dtx_id} waits for its outcome there"));
                aborted.then(Outcome::default).ok_or_else(missing)
            }
            Command::DtxCmtClear { path } => {
                let cont = container(self.pool_to_change()?, &path)?;
                let committed =
                    cont.dtx().transactions()?.into_iter().filter(|entry| entry.state == TxState::Committed);
                let ids: Vec<uuid::Uuid> = committed.map(|entry| entry.tx).collect();
                cont.dtx().forget(&ids)?;
                Ok(Outcome::new(json!({ "forgotten": ids.len() }), format!("{} transactions forgotten", ids.len())))
            }
            Command::VeaDump => {
                let mut table = Table::new(&["Offset", "Blocks"]);
                let runs = self.pool()?.inspect().free_blob_runs();
                runs.iter().for_each(|(offset, bytes)| table.row([offset.to_string(), (bytes / 4096).to_string()]));
                let all: Vec<Value> = runs.iter().map(|run| json!({ "offset": run.0, "bytes": run.1 })).collect();
                Ok(Outcome::new(Value::Array(all), table.render()))
            }
        }
    }

    fn store(&self) -> Result<&Store> {
        self.store.as_ref().ok_or_else(|| Der::INVAL.err("no store is open: name one with --vos_path, or open it"))
    }

    fn pool(&self) -> Result<&VosPool> {
        Ok(&self.store()?.pool)
    }

    fn pool_to_change(&self) -> Result<&VosPool> {
        let store = self.store()?;
        match store.write {
            true => Ok(&store.pool),
            false => Err(Der::NO_PERM.err("the store is open to look at: use --write_mode to change it")),
        }
    }

    fn ls(&mut self, path: &str, recursive: bool, details: bool) -> Result<Outcome> {
        // A handle of its own, since the lines go to `self.out`.
        let pool = self.pool()?.clone();
        let target = parse(&pool, path)?;
        if let Some(Named::Version(_) | Named::Records(_)) = target.version {
            return Err(Der::INVAL.err("nothing is below a value: value_dump shows it"));
        }
        let listing = Listing { pool: &pool, recursive, details };
        match self.json {
            true => Ok(Outcome::new(listing.json(&target.place)?, "")),
            false => listing.print(&target.place, 0, self.out).map(|()| Outcome::default()),
        }
    }

    fn superblock(&self) -> Result<Outcome> {
        let pool = self.pool()?;
        let (block, space, newest) = (pool.inspect().superblock(), pool.space(), pool.newest_epoch()?);
        let containers = pool.containers()?.len();
        let json = json!({
            "pool": block.pool.to_string(),
            "format_version": block.version,
            "containers": containers,
            "scm_bytes": block.arena_bytes,
            "scm_free_bytes": space.arena_free,
            "log_bytes": block.log_bytes,
            "data_bytes": block.blob_bytes,
            "data_free_bytes": space.blob_free,
            "data_threshold_bytes": block.blob_threshold_bytes,
            "newest_epoch": newest,
        });
        let text = format!(
            "Pool UUID: {}\nFormat Version: {}\nContainers: {containers}\nSCM Size: {} bytes, {} free\n\
             Log Size: {} bytes\nNVME Size: {} bytes, {} free\nNVME Threshold: {} bytes\nNewest Epoch: {newest}\n",
            block.pool,
            block.version,
            block.arena_bytes,
            space.arena_free,
            block.log_bytes,
            block.blob_bytes,
            space.blob_free,
            block.blob_threshold_bytes
        );
        Ok(Outcome::new(json, text))
    }

    fn value_dump(&self, path: &str, dst: Option<&Path>) -> Result<Outcome> {
        let store = self.store()?;
        let target = parse(&store.pool, path)?;
        let tier = self.data_device.as_deref().map(DataTier::open).transpose()?;
        let dump = |out: &mut dyn Write| values::dump(&store.pool, &target, tier.as_ref(), store.target, out);
        if let Some(dst) = dst {
            let place = |error: std::io::Error| Error::from(error).at(dst.display());
            let mut file =
                std::fs::File::options().write(true).create_new(true).mode(0o600).open(dst).map_err(place)?;
            let bytes = dump(&mut file)?;
            return Ok(Outcome::new(json!({ "bytes": bytes }), format!("{bytes} bytes written to {}", dst.display())));
        }
        let mut data = Vec::new();
        dump(&mut data)?;
        let shown = &data[..data.len().min(SHOWN)];
        let mut text = shown.escape_ascii().to_string();
        if shown.len() < data.len() {
            text += &format!("\n... {} of {} bytes; name a file for all", shown.len(), data.len());
        }
        Ok(Outcome::new(json!({ "bytes": data.len(), "hex": hex::encode(&data) }), text))
    }

    fn ilog_dump(&self, path: &str) -> Result<Outcome> {
        let pool = self.pool()?;
        let epochs = pool.inspect().punches(&whole(&parse(pool, path)?)?)?;
        let lines = epochs.iter().enumerate();
        let text: String =
            lines.map(|(at, epoch)| format!("Index: {at}\n\tStatus: PUNCHED\n\tEpoch: {epoch}\n")).collect();
        Ok(Outcome::new(json!({ "punches": epochs }), text))
    }

    fn dtx_dump(&self, path: &str, all: bool, active: bool) -> Result<Outcome> {
        let mut table = Table::new(&["ID", "State", "Epoch", "Bytes"]);
        let mut list = Vec::new();
        for entry in container(self.pool()?, path)?.dtx().transactions()? {
            let waits = entry.state == TxState::Prepared;
            if !all && waits != active {
                continue;
            }
            let state = if waits { "active" } else { "committed" };
            let (id, bytes) = (entry.tx.to_string(), entry.body.len());
            table.row([id.clone(), state.to_owned(), entry.epoch.to_string(), bytes.to_string()]);
            list.push(json!({ "id": id, "state": state, "epoch": entry.epoch, "bytes": bytes }));
        }
        Ok(Outcome::new(Value::Array(list), table.render()))
    }
}

/// The place of a path that may not name a value.
fn whole(target: &Target) -> Result<daos_vos::TreePlace> {
    match target.version {
        None => Ok(target.place.clone()),
        Some(_) => Err(Der::INVAL.err("the path goes down to a value; this works on whole akeys and what is above")),
    }
}

fn container(pool: &VosPool, path: &str) -> Result<VosCont> {
    let place = whole(&parse(pool, path)?)?;
    match place.container.filter(|_| place.object.is_none()) {
        Some(container) => pool.container(container, false),
        None => Err(Der::INVAL.err("transactions are kept by container: name one")),
    }
}

fn check(report: &daos_vos::CheckReport) -> Outcome {
    let counts = &report.counts;
    let numbers = [
        ("containers", counts.containers),
        ("destroyed", counts.destroyed),
        ("objects", counts.objects),
        ("dkeys", counts.dkeys),
        ("akeys", counts.akeys),
        ("singles", counts.singles),
        ("extents", counts.extents),
        ("transactions", counts.transactions),
        ("nodes", counts.nodes),
        ("arena_bytes", counts.arena_bytes),
        ("data_bytes", counts.blob_bytes),
    ];
    let findings: Vec<Value> = report
        .findings
        .iter()
        .map(|found| {
            let (fault, meaning) = (found.fault.name(), found.fault.meaning());
            json!({ "fault": fault, "place": found.place.to_string(), "text": found.text, "meaning": meaning })
        })
        .collect();
    let all = report.findings.len() as u64 + report.more;
    let seen: serde_json::Map<String, Value> =
        numbers.iter().map(|(name, number)| (name.to_string(), json!(number))).collect();
    let json = json!({ "findings": findings, "found": all, "seen": seen });
    let mut text: String = report.findings.iter().map(|finding| format!("{finding}\n")).collect();
    let numbers: Vec<String> = numbers.iter().map(|(name, number)| format!("{number} {name}")).collect();
    text +=
        &format!("{}\n{}\n", numbers.join(", "), if all == 0 { "sound".to_owned() } else { format!("{all} findings") });
    let failure =
        || Der::DF_INVAL.err(format!("the store is damaged: {all} findings; restore the target from its replicas"));
    Outcome::new(json, text).with_failure((all != 0).then(failure))
}
