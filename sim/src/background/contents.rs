//! Files and directories that are changed at random, and all that a client can see of them.

use crate::client::Client;
use daos_client::api::array::Range;
use daos_client::api::times;
use daos_client::object::anchor::Anchor;
use daos_client::object::handle::OPEN_RW;
use daos_client::read::list::KeyList;
use daos_client::{Array, Object, UserMemory, View};
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Epoch, Iod, IodKind, ObjectId, Recx, Result};
use rand::rngs::StdRng;
use rand::{Rng, RngExt};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hasher};
use std::sync::Arc;

const CHUNK_BYTES: u64 = 32 << 10;
const FILE_BYTES: usize = 3 * CHUNK_BYTES as usize;
const VALUE_BYTES: usize = 6000;
/// `DAOS_OT_ARRAY_BYTE` and `DAOS_OT_MULTI_HASHED`, as libdfs has them.
const FILE_TYPE: u8 = 13;
const DIRECTORY_TYPE: u8 = 0;
const AKEYS: [(&str, IodKind); 2] = [("single", IodKind::Single), ("array", IodKind::Array)];

/// Answers, by object and question.
#[derive(Default)]
pub(super) struct Observation(BTreeMap<(ObjectId, String), String>);

impl Observation {
    fn add(&mut self, object: &Object, question: impl Into<String>, answer: impl Debug) {
        self.0.insert((object.oid(), question.into()), format!("{answer:?}"));
    }

    pub(super) fn without_times(mut self) -> Observation {
        self.0.retain(|(_, question), _| !question.contains("time"));
        self
    }

    /// That a later one has each of its answers.
    pub(super) fn compare(&self, later: &Observation, place: &str) -> Result<()> {
        match self.0.iter().find(|(key, answer)| later.0.get(key) != Some(answer)) {
            Some((key @ (oid, question), answer)) => {
                let (class, now) =
                    (ObjectClass::from_id(oid.class())?, later.0.get(key).map_or("nothing", String::as_str));
                Err(Der::MISMATCH.err(format!("{place}, {question} of {oid} ({class}): {answer} has become {now}")))
            }
            None => Ok(()),
        }
    }
}

struct File {
    array: Arc<Array>,
    /// The model: zeros in holes and past the end.
    bytes: Vec<u8>,
}

pub(super) struct Contents<'a> {
    client: &'a Client,
    files: Vec<File>,
    directories: Vec<Arc<Object>>,
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes);
    hasher.finish()
}

/// A length up to `max`, small ones as likely as large ones.
fn length(random: &mut StdRng, max: usize) -> usize {
    let limit = max.min(1 << random.random_range(4..18));
    random.random_range(1..=limit)
}

fn iod((akey, kind): (&str, IodKind), bytes: usize) -> Iod {
    let nr = bytes as u64;
    let (size, recxs) = if kind == IodKind::Array { (1, vec![Recx { idx: 0, nr }]) } else { (nr, Vec::new()) };
    Iod { akey: akey.as_bytes().to_vec().into(), kind, size, recxs, flags: 0 }
}

impl<'a> Contents<'a> {
    /// A file and a directory of each class.
    pub(super) fn new(client: &'a Client, classes: &[&str]) -> Result<Contents<'a>> {
        let mut contents = Contents { client, files: Vec::new(), directories: Vec::new() };
        for (lo, class) in (100..).zip(classes) {
            let open = |kind| {
                let oid = client.container.generate_oid(
                    ObjectId { lo, hi: 0 },
                    kind,
                    ObjectClass::from_name(class)?.id(),
                    0,
                )?;
                Object::open(&client.container, oid, OPEN_RW)
            };
            let array = Array::with_attributes(open(FILE_TYPE)?, 1, CHUNK_BYTES)?;
            contents.files.push(File { array, bytes: vec![0; FILE_BYTES] });
            contents.directories.push(open(DIRECTORY_TYPE)?);
        }
        Ok(contents)
    }

    pub(super) async fn change(&mut self, random: &mut StdRng) -> Result<()> {
        let index = random.random_range(0..self.files.len());
        match random.random() {
            true => self.change_file(index, random).await,
            false => self.change_directory(&self.directories[index], random).await,
        }
    }

    async fn change_file(&mut self, index: usize, random: &mut StdRng) -> Result<()> {
        let (context, File { array, bytes }) = (&self.client.context, &mut self.files[index]);
        let start = if random.random_ratio(1, 4) { 0 } else { random.random_range(0..FILE_BYTES) };
        let part = &mut bytes[start..][..length(random, FILE_BYTES - start)];
        let ranges = [Range { index: start as u64, cells: part.len() as u64 }];
        let choice = random.random_range(0..8);
        tracing::info!("file {}: change {choice} of {ranges:?}", array.object().oid());
        match choice {
            0 => {
                bytes[start..].fill(0);
                array.set_size(context, View::Newest, start as u64).await
            }
            1 | 2 => {
                part.fill(0);
                array.punch(context, View::Newest, &ranges).await
            }
            _ => {
                random.fill_bytes(part);
                // SAFETY: the bytes outlive the operation, which is awaited here.
                let memory = unsafe { UserMemory::new([(part.as_mut_ptr(), part.len())]) };
                array.write(context, View::Newest, &ranges, &memory).await
            }
        }
    }

    async fn change_directory(&self, object: &Object, random: &mut StdRng) -> Result<()> {
        let (context, dkey) = (&self.client.context, vec![random.random_range(b'a'..=b'c')]);
        let akey = AKEYS[random.random_range(0..AKEYS.len())];
        let mut bytes = vec![0; length(random, VALUE_BYTES)];
        random.fill_bytes(&mut bytes);
        let choice = random.random_range(0..8);
        tracing::info!("directory {}: change {choice} of {dkey:?} {akey:?}, {} bytes", object.oid(), bytes.len());
        let iod = match choice {
            0 | 1 => return object.punch_dkey(context, View::Newest, 0, dkey).await,
            2 => return object.punch_akeys(context, View::Newest, 0, dkey, vec![akey.0.into()]).await,
            3 => Iod { size: 0, ..iod(akey, VALUE_BYTES) },
            _ => iod(akey, bytes.len()),
        };
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        object.update(context, View::Newest, 0, dkey.into(), vec![iod].into(), &[memory]).await
    }

    /// The bytes that the files should have.
    pub(super) fn model(&self) -> Vec<Vec<u8>> {
        self.files.iter().map(|file| file.bytes.clone()).collect()
    }

    pub(super) fn restore_model(&mut self, model: Vec<Vec<u8>>) {
        self.files.iter_mut().zip(model).for_each(|(file, bytes)| file.bytes = bytes);
    }

    /// That all replicas and all parity agree at an epoch; 0: now.
    pub(super) async fn verify(&self, epoch: Epoch) -> Result<()> {
        for (file, directory) in self.files.iter().zip(&self.directories) {
            file.array.object().verify(&self.client.context, epoch).await?;
            directory.verify(&self.client.context, epoch).await?;
        }
        Ok(())
    }

    /// That the files had the bytes of the model.
    pub(super) fn check_bytes(&self, seen: &Observation) -> Result<()> {
        let mut expected = Observation::default();
        self.files.iter().for_each(|file| expected.add(file.array.object(), "bytes", digest(&file.bytes)));
        expected.compare(seen, "by the model")
    }

    pub(super) async fn observe(&self, view: View) -> Result<Observation> {
        let mut seen = Observation::default();
        for file in &self.files {
            self.observe_file(&file.array, &view, &mut seen).await?;
        }
        for directory in &self.directories {
            self.observe_directory(directory, &view, &mut seen).await?;
        }
        Ok(seen)
    }

    async fn observe_file(&self, array: &Array, view: &View, seen: &mut Observation) -> Result<()> {
        let (context, object, mut bytes) = (&self.client.context, array.object(), vec![0; FILE_BYTES]);
        // SAFETY: `bytes` outlives the operation, which is awaited here.
        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
        array.read(context, view.clone(), &[Range { index: 0, cells: FILE_BYTES as u64 }], &memory).await?;
        seen.add(object, "bytes", digest(&bytes));
        let stat = array.stat_stored(context, view.clone()).await?;
        seen.add(object, "size", stat.size);
        seen.add(object, "blocks", stat.stored);
        seen.add(object, "mtime", stat.max_epoch);
        let data = array.next_data(context, view.clone(), 0).await?;
        seen.add(object, "first data", (data, array.next_hole(context, view.clone(), data.unwrap_or(0)).await?));
        seen.add(object, "dkeys", self.keys(object, view, None).await?);
        Ok(())
    }

    async fn observe_directory(&self, object: &Object, view: &View, seen: &mut Observation) -> Result<()> {
        let context = &self.client.context;
        seen.add(object, "times", times::of(object, context, view.clone()).await?);
        let dkeys = self.keys(object, view, None).await?;
        seen.add(object, "dkeys", &dkeys);
        for dkey in dkeys {
            seen.add(object, format!("akeys of {dkey:?}"), self.keys(object, view, Some(&dkey)).await?);
            for akey in AKEYS {
                let (mut bytes, iods) = (vec![0; VALUE_BYTES], vec![iod(akey, VALUE_BYTES)].into());
                // SAFETY: `bytes` outlives the operation, which is awaited here.
                let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
                let fetched = object.fetch(context, view.clone(), 0, dkey.clone().into(), iods, &[memory]).await?;
                seen.add(object, format!("{} value of {dkey:?}", akey.0), (fetched[0].size, digest(&bytes)));
            }
        }
        Ok(())
    }

    /// The dkeys of an object, or the akeys of one of them, sorted.
    async fn keys(&self, object: &Object, view: &View, dkey: Option<&[u8]>) -> Result<Vec<Vec<u8>>> {
        let (context, mut anchor, mut all) = (&self.client.context, Anchor::default(), Vec::new());
        while !anchor.eof {
            let listed = match dkey {
                Some(dkey) => object.list_akeys(context, view.clone(), dkey.into(), &mut anchor, 16, 1024).await?,
                None => object.list_dkeys(context, view.clone(), &mut anchor, 16, 1024).await?,
            };
            let KeyList::Keys(keys) = listed else { return Err(Der::KEY2BIG.err("a listed key was never written")) };
            all.extend(keys.iter().map(<[u8]>::to_vec));
        }
        all.sort();
        Ok(all)
    }
}
