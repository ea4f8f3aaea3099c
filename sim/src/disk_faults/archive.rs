//! Objects that are written between faults and read after them, so that every byte has one right value.

use crate::client::Client;
use daos_client::object::handle::OPEN_RW;
use daos_client::{Object, UserMemory, View};
use daos_common::oclass::ObjectClass;
use daos_common::{Iod, IodKind, ObjectId, Recx, Result};
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{Rng, RngExt};
use std::sync::Arc;

const OBJECTS: u64 = 12;

struct Item {
    object: Arc<Object>,
    kind: IodKind,
    content: Vec<u8>,
}

impl Item {
    fn iod(&self, from: usize) -> Iod {
        let (idx, nr) = (from as u64, (self.content.len() - from) as u64);
        let (size, recxs) = if self.kind == IodKind::Array { (1, vec![Recx { idx, nr }]) } else { (nr, Vec::new()) };
        Iod { akey: b"content".into(), kind: self.kind, size, recxs, flags: 0 }
    }
}

/// Values and arrays, in the arena and on the data tier.
pub(super) struct Archive<'a> {
    client: &'a Client,
    items: Vec<Item>,
}

impl<'a> Archive<'a> {
    pub(super) async fn create(client: &'a Client, classes: &[&str], random: &mut StdRng) -> Result<Archive<'a>> {
        let mut archive = Archive { client, items: Vec::new() };
        for (number, class) in (0..OBJECTS).zip(classes.iter().cycle()) {
            let id = ObjectId { lo: 100 + number, hi: 0 };
            let oid = client.container.generate_oid(id, 0, ObjectClass::from_name(class)?.id(), 0)?;
            let kind = if number % 3 == 0 { IodKind::Single } else { IodKind::Array };
            let content = vec![0; random.random_range(100..if number % 5 == 0 { 4000 } else { 80_000 })];
            archive.items.push(Item { object: Object::open(&client.container, oid, OPEN_RW)?, kind, content });
            archive.write(number as usize, 0, random).await?;
        }
        Ok(archive)
    }

    async fn write(&mut self, index: usize, from: usize, random: &mut StdRng) -> Result<()> {
        let item = &mut self.items[index];
        let (iod, bytes) = (item.iod(from), &mut item.content[from..]);
        random.fill_bytes(bytes);
        // SAFETY: the content outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        item.object
            .update(&self.client.context, View::Newest, 0, b"d".to_vec().into(), vec![iod].into(), &[memory])
            .await
    }

    /// Overwrites about half of the objects, arrays in part.
    pub(super) async fn change(&mut self, random: &mut StdRng) -> Result<(), String> {
        for index in 0..self.items.len() {
            let Item { kind, content, .. } = &self.items[index];
            let from = if *kind == IodKind::Array { random.random_range(0..content.len()) } else { 0 };
            if random.random() {
                self.write(index, from, random).await.map_err(|error| format!("a write has failed: {error}"))?;
            }
        }
        Ok(())
    }

    /// Reads all objects; the errors of those that can't be read.
    ///
    /// # Errors
    /// One reads wrong.
    pub(super) async fn read(&self) -> Result<Vec<String>, String> {
        let read = async |item: &Item| {
            let mut bytes = vec![0; item.content.len()];
            // SAFETY: `bytes` outlives the operation, which is awaited here.
            let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
            let (dkey, iods) = (b"d".to_vec().into(), vec![item.iod(0)].into());
            match item.object.fetch(&self.client.context, View::Newest, 0, dkey, iods, &[memory]).await {
                Ok(_) if bytes == item.content => None,
                Ok(_) => Some(Err(format!("object {} reads wrong, without an error", item.object.oid()))),
                Err(error) => Some(Ok(format!("a read of object {}: {error}", item.object.oid()))),
            }
        };
        join_all(self.items.iter().map(read)).await.into_iter().flatten().collect()
    }

    /// That all replicas and all parity are sound, and agree.
    pub(super) async fn verify(&self) -> Result<(), String> {
        let verified = join_all(self.items.iter().map(|item| item.object.verify(&self.client.context, 0))).await;
        verified.into_iter().try_for_each(|it| it.map(drop)).map_err(|error| format!("a copy is not sound: {error}"))
    }
}
