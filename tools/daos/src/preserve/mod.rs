//! The file of `filesystem copy --preserve-props`: what a container has besides files, for its way through a file system
//! that has no place for it.
//!
//! It is written in upstream's form ([`hdf5`]). Release 0.1 wrote JSON, which is still read:
//! `{"properties": {KEY: number, text or list of access control entries}, "attributes": {NAME: bytes in hexadecimal}}`.

mod hdf5;

use daos_api::{Container, PropList};
use daos_common::acl::Acl;
use daos_common::props::{self, CONTAINER, Settable, co};
use daos_common::props::{Prop, PropValue};
use daos_common::{Der, Error, Result, hex};
use serde_json::Value;
use std::io::Read;
use std::path::Path;

const FILE_BYTES_MAX: u64 = 256 << 20;

/// What a copy of a container gets from it.
#[derive(Default)]
pub struct Character {
    /// The properties that are chosen at creation, and who may do what.
    pub props: Vec<Prop>,
    /// The attributes that users have set.
    pub attributes: Vec<(String, Vec<u8>)>,
    /// Whether its property `encryption` is in force.
    pub is_encrypted: bool,
}

impl Character {
    /// That of an open container.
    pub fn of(cont: &Container) -> Result<Character> {
        let infos: Vec<_> = CONTAINER.iter().filter(|info| is_kept(info)).collect();
        let mut list = PropList::query(&infos.iter().map(|info| info.number).collect::<Vec<_>>());
        cont.as_ref().query(&mut list)?;
        let mut props = Vec::new();
        for info in infos {
            // Some have no value until they are set, and that can't be set.
            if let Some(value) = list.value(info)?
                && props::validate(info, &value).is_ok()
            {
                props.push(Prop { number: info.number, value });
            }
        }
        let names = cont.as_ref().list_attrs()?;
        let values = if names.is_empty() { Vec::new() } else { cont.as_ref().get_attrs(&names)? };
        let has_frames = props::has_frames(&crate::cont::storage_props(cont.as_ref())?);
        let is_encrypted = has_frames && props::number(&props, co::ENCRYPT) != 0;
        let mut found = Character { props, attributes: names.into_iter().zip(values).collect(), is_encrypted };
        found.drop_encryption();
        Ok(found)
    }

    /// Writes it to a file, over one that is there.
    pub fn save(&self, path: &Path) -> Result<()> {
        let written = hdf5::encode(self).and_then(|bytes| Ok(std::fs::write(path, bytes)?));
        written.map_err(|error| error.at(path.display()))
    }

    /// Reads it from a file.
    pub fn load(path: &Path) -> Result<Character> {
        let read = || {
            let mut bytes = Vec::new();
            std::fs::File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
            if bytes.len() as u64 > FILE_BYTES_MAX {
                return Err(Der::INVAL.err("it is larger than 256 MiB, so it is no file of --preserve-props"));
            }
            match bytes.starts_with(hdf5::SIGNATURE) {
                true => hdf5::decode(bytes),
                false => parse(&daos_proto::text_file::read(path)?),
            }
        };
        let mut found = read().map_err(|error| error.at(path.display()))?;
        found.drop_encryption();
        Ok(found)
    }

    /// Upstream and release 0.1 stored this property beside clear text. Only the copy of an encrypted container gets it, with a new key.
    fn drop_encryption(&mut self) {
        for prop in self.props.extract_if(.., |prop| prop.number == co::ENCRYPT && !self.is_encrypted) {
            if prop.value != PropValue::Number(0) {
                daos_cli::warn("property encryption is left out: the source has it, but its data is clear text");
            }
        }
    }
}

/// Whether a copy gets this property from its source. Label and owners aren't kept: the one is unique, the others are those who copy.
fn is_kept(info: &props::Info) -> bool {
    info.settable == Settable::AtCreate || [co::SNAPSHOT_MAX, co::ACL, co::LAYOUT_TYPE].contains(&info.number)
}

fn parse(text: &str) -> Result<Character> {
    let bad = |what: &str| Der::INVAL.err(format!("{what}: not as --preserve-props writes it"));
    let file: Value = serde_json::from_str(text).map_err(|error| bad(&error.to_string()))?;
    let map = |name: &str| file[name].as_object().cloned().ok_or_else(|| bad(name));
    let mut found = Character::default();
    for (key, value) in map("properties")? {
        let info = props::by_key(CONTAINER, &key)?;
        let value = match &value {
            Value::Number(number) => PropValue::Number(number.as_u64().ok_or_else(|| bad(&key))?),
            Value::String(text) => PropValue::Text(text.clone()),
            Value::Array(entries) => {
                let texts: Vec<&str> = entries.iter().filter_map(Value::as_str).collect();
                PropValue::Bytes(Acl::parse(&texts.join("\n"))?.to_bytes())
            }
            _ => return Err(bad(&key)),
        };
        props::validate(info, &value).map_err(|error: Error| error.at(&key))?;
        found.props.push(Prop { number: info.number, value });
    }
    for (name, value) in map("attributes")? {
        let bytes = value.as_str().and_then(hex::decode).ok_or_else(|| bad(&name))?;
        found.attributes.push((name.clone(), bytes));
    }
    Ok(found)
}
