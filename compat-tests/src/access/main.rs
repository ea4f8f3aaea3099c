//! Tries what a user may do: run as that user by the test of access rights, it does one thing for each line that it reads and
//! answers with `ok` (and what it found) or the name of the DER_ code.
//!
//! It holds at most one pool and one container, those opened last.

use daos_api::NO_TX;
use daos_api::{ContRef, Container, FetchValue, Object, ObjectMode, Pool, PropList, UpdateValue, generate_oid};
use daos_common::acl::{Acl, OPEN_EVICT_ALL};
use daos_common::props::co;
use daos_common::{Der, ObjectId, Result, flags, hex};
use std::io::{BufRead, Write};

/// What is open; the container is closed first.
#[derive(Default)]
struct Open {
    cont: Option<Container>,
    pool: Option<Pool>,
}

fn main() -> Result<()> {
    daos_api::init()?;
    let mut open = Open::default();
    for line in std::io::stdin().lock().lines() {
        let line = line?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let mut out = std::io::stdout();
        match open.act(&words) {
            Ok(found) => writeln!(out, "ok {found}")?,
            Err(error) => {
                eprintln!("{line}: {error}");
                writeln!(out, "{}", error.code().name())?;
            }
        }
        out.flush()?;
    }
    Ok(())
}

impl Open {
    fn act(&mut self, words: &[&str]) -> Result<String> {
        match words {
            ["connect", mode, name] => {
                self.close();
                self.pool = Some(match *mode {
                    "exclusive" => Pool::connect_exclusively(name, None)?,
                    mode => Pool::connect(name, None, mode == "write")?,
                });
            }
            ["open", mode, name] => {
                self.cont = None;
                let bits = match *mode {
                    "read" => flags::OPEN_RO,
                    "write" => flags::OPEN_RW,
                    "exclusive" => flags::OPEN_EX,
                    _ => flags::OPEN_EX | OPEN_EVICT_ALL,
                };
                self.cont = Some(Container::open(self.pool()?.as_ref(), name, bits as u32)?);
            }
            ["leave"] => self.cont = None,
            ["close"] => self.close(),
            ["create"] => return Ok(Container::create(self.pool()?.as_ref(), &mut PropList::new())?.to_string()),
            ["destroy", name] => Container::destroy(self.pool()?.as_ref(), name, true)?,
            ["give-pool"] => return Ok(hex::encode(&self.pool()?.as_ref().to_global()?)),
            ["give-cont"] => return Ok(hex::encode(&self.cont()?.to_global()?)),
            ["take-pool", bytes] => {
                self.close();
                self.pool = Some(Pool::from_global(&unhex(bytes)?)?);
            }
            ["take-cont", bytes] => {
                self.cont = None;
                self.cont = Some(Container::from_global(self.pool()?.as_ref(), &unhex(bytes)?)?);
            }
            ["pool-attribute"] => self.pool()?.as_ref().set_attrs(&pair())?,
            ["containers"] => return Ok(self.pool()?.as_ref().list_containers()?.len().to_string()),
            words => return on_container(self.cont()?, words),
        }
        Ok(String::new())
    }

    fn close(&mut self) {
        self.cont = None;
        self.pool = None;
    }

    fn pool(&self) -> Result<&Pool> {
        self.pool.as_ref().ok_or_else(|| Der::UNINIT.err("no pool is open"))
    }

    fn cont(&self) -> Result<ContRef> {
        self.cont.as_ref().map(Container::as_ref).ok_or_else(|| Der::UNINIT.err("no container is open"))
    }
}

fn on_container(cont: ContRef, words: &[&str]) -> Result<String> {
    let refused = || Der::NO_PERM.err("not told");
    let property = |number| {
        let mut list = PropList::query(&[number]);
        cont.query(&mut list)?;
        list.text(number).ok_or_else(refused)
    };
    match words {
        ["read"] => {
            let mut room = [0; 8];
            let mut value = [(AKEY, FetchValue::Single { room: &mut room, size: 0 })];
            object(cont, ObjectMode::ReadOnly)?.fetch(NO_TX, 0, DKEY, &mut value)?;
            return Ok(String::from_utf8_lossy(&room).trim_end_matches('\0').to_owned());
        }
        ["write", text] => {
            let value = [(AKEY, UpdateValue::Single(text.as_bytes()))];
            object(cont, ObjectMode::ReadWrite)?.update(NO_TX, 0, DKEY, &value)?;
        }
        ["numbers"] => drop(cont.alloc_oids(1)?),
        ["get-attribute"] => drop(cont.list_attrs()?),
        ["set-attribute"] => cont.set_attrs(&pair())?,
        ["get-property"] => drop(property(co::LABEL)?),
        ["get-owner"] => return property(co::OWNER),
        ["set-property", label] => {
            let mut list = PropList::new();
            list.set_text(co::LABEL, label)?;
            cont.set_props(&mut list)?;
        }
        ["get-acl"] => drop(cont.access()?),
        ["set-acl", entries] => cont.overwrite_acl(&Acl::parse(&entries.replace(',', "\n"))?)?,
        ["set-owner", user, group] => cont.set_foreign_owner(Some(user), Some(group))?,
        ["snapshot"] => {
            let epoch = cont.create_snapshot(None)?;
            cont.destroy_snapshots(epoch, epoch)?;
        }
        words => return Err(Der::INVAL.err(format!("{words:?}"))),
    }
    Ok(String::new())
}

const DKEY: &[u8] = b"dkey";
const AKEY: &[u8] = b"akey";

fn object(cont: ContRef, mode: ObjectMode) -> Result<Object> {
    let oid = generate_oid(cont, ObjectId { lo: 7, hi: 0 }, 0, 1 << 24 | 1, 0)?;
    Object::open(cont, oid, mode)
}

fn pair() -> Vec<(String, Vec<u8>)> {
    vec![("colour".to_owned(), b"red".to_vec())]
}

fn unhex(text: &str) -> Result<Vec<u8>> {
    hex::decode(text).ok_or_else(|| Der::INVAL.err("no hexadecimal digits"))
}
