//! Encryption and compression of a container: its data key, and the frames of its attributes.
//!
//! The client draws the data key when it creates the container. The agent wraps it with a master key, and the container keeps the result
//! (`daos_common::data_format`). A handle has the agent unwrap it at its first I/O, so administration needs no key.

use super::handle::Container;
use crate::frame::codec::Codec;
use crate::frame::format::{Cipher, Framer, OVERHEAD_BYTES, Place, fill_random};
use crate::runtime::context::Context;
use crate::runtime::fork::get_or_init;
use daos_common::data_format::{DataFormat, FRAMES, KEY_BYTES};
use daos_common::props::{self, Prop, PropValue, co};
use daos_common::{Der, ObjectId, Result};
use std::rc::Rc;
use zeroize::Zeroizing;

/// Gives a new container the data format that its properties call for. One that is given stays: a restored container keeps its key.
///
/// # Errors
/// `NOTSUPPORTED`: an unsafe cipher; as [`crate::runtime::agent::Agent::wrap_key`].
pub(super) fn add_data_format(context: &Context, list: &mut Vec<Prop>) -> Result<()> {
    if props::get(list, co::DATA_FORMAT).is_some() {
        let is_needed = props::has_frames(list);
        list.retain(|prop| is_needed || prop.number != co::DATA_FORMAT);
        return Ok(());
    }
    let key = match (props::number(list, co::ENCRYPT), props::number(list, co::COMPRESS)) {
        (0, 0) => return Ok(()),
        (0, _) => None,
        (cipher, _) => {
            Cipher::algorithm(cipher)?;
            let mut key = Zeroizing::new([0; KEY_BYTES]);
            fill_random(&mut *key)?;
            Some(context.system().agent().wrap_key(&key)?)
        }
    };
    list.push(property_of(&DataFormat { version: FRAMES, key }));
    Ok(())
}

fn property_of(format: &DataFormat) -> Prop {
    Prop { number: co::DATA_FORMAT, value: PropValue::Text(format.to_string()) }
}

impl Container {
    /// What makes and opens its frames. The first call may ask the agent.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a format of a later version; as [`crate::runtime::agent::Agent::unwrap_key`].
    pub(crate) fn framer(&self, context: &Context) -> Result<&Framer> {
        if let Some(framer) = self.framer.get() {
            return Ok(framer);
        }
        let make = || {
            let codec = Codec::of_property(props::number(&self.props, co::COMPRESS))?;
            let cipher = match (props::number(&self.props, co::ENCRYPT), self.data_format(&self.props)?.key) {
                (0, None) => None,
                (_, None) => return Err(Der::DF_INVAL.err("it is to be encrypted, but has no data key")),
                (cipher, Some(key)) => {
                    Some(Cipher::new(Cipher::algorithm(cipher)?, &*context.system().agent().unwrap_key(&key)?))
                }
            };
            Ok(Box::new(Framer::new(codec, cipher)))
        };
        let framer = make().map_err(|error| error.at(format_args!("container {}", self.uuid)))?;
        Ok(get_or_init(&self.framer, || framer).as_ref())
    }

    /// Wraps its data key with the agent's newest master key. No data is rewritten, and open handles go on.
    ///
    /// # Errors
    /// `INVAL`: it isn't encrypted; as [`Container::set_props`] and the agent's calls.
    pub async fn rekey(&self, context: &Rc<Context>) -> Result<()> {
        let format = self.data_format(&self.query(context).await?.props)?;
        let Some(old) = &format.key else {
            return Err(Der::INVAL.err(format!("container {} isn't encrypted, so it has no key", self.uuid)));
        };
        let agent = context.system().agent();
        let key = Some(agent.wrap_key(&*agent.unwrap_key(old)?)?);
        self.store_props(context, vec![property_of(&DataFormat { key, ..format })]).await
    }

    fn data_format(&self, list: &[Prop]) -> Result<DataFormat> {
        let format = DataFormat::parse(props::text(list, co::DATA_FORMAT));
        format.map_err(|error| Der::NOTSUPPORTED.err(format!("{}: upgrade this client", error.message())))
    }

    /// Whether the values of its attributes are in frames.
    pub(super) fn hides_attributes(&self) -> bool {
        self.is_framed && props::number(&self.props, co::ENCRYPT) != 0
    }

    /// Replaces the value of an attribute by its frame.
    pub(super) fn seal_attribute(&self, context: &Context, name: &str, value: &mut Vec<u8>) -> Result<()> {
        let mut frame = vec![0; value.len() + OVERHEAD_BYTES as usize];
        let bytes = self.framer(context)?.sealer().seal(place_of(name), value, false, &mut frame)?;
        frame.truncate(bytes);
        *value = frame;
        Ok(())
    }

    /// Replaces the frame of an attribute by its value.
    pub(super) fn open_attribute(&self, context: &Context, name: &str, frame: &mut Vec<u8>) -> Result<()> {
        let (framer, place) = (self.framer(context)?, place_of(name));
        *frame = framer.opener().open(place, framer.head(place, frame)?, frame)?.to_vec();
        Ok(())
    }
}

/// No value of an object has an empty dkey.
fn place_of(attribute: &str) -> Place<'_> {
    Place { oid: ObjectId::default(), dkey: &[], akey: attribute.as_bytes(), record_bytes: 0, block: 0 }
}
