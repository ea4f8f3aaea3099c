//! The checkpoint: the arena's pages as they were last written out, each with a checksum.
//!
//! ```text
//! block 0, 1   superblocks (`superblock`)
//! 2            head of the last step
//! 3..515       its blocks
//! 515..        sums: 511 pages in a block
//! ...          pages
//! ...          if the arena has grown: a block of sums and its 511 pages, again and again
//! ```
//!
//! | offset | size | head of a step |
//! |---|---|---|
//! | 0 | 8 | magic `DAOSMDST` |
//! | 8 | 8 | generation of the store |
//! | 16 | 8 | number of blocks |
//! | 24 | 8 | end of the log that the pages need |
//! | 32 | 8 | XXH3-64 of the blocks |
//! | 40 | 8 | number of the superblock that the step follows; older engines write 0 here and in the next two |
//! | 48 | 16 | digest before the step, and after it |
//! | 64 | 4 each | where in the checkpoint the blocks belong |
//! | 4088 | 8 | XXH3-64 of the bytes before |
//!
//! | offset | size | block of sums |
//! |---|---|---|
//! | 0 | 8 each | XXH3-64 of each page, its number as the seed; 0: never written, zeros |
//! | 4088 | 8 | XXH3-64 of the bytes before, the block's number as the seed |
//!
//! # A step
//! Changed pages and their sums are written beside first, then, when that is durable, to their places; the next step
//! begins when these are durable. A crash tears either the step beside, which is then void and has changed nothing, or pages in
//! their places, which the step beside makes whole. So every page always fits its sum, and one that doesn't is damaged.
//! That costs each page a second write, in a row; sums that may be old or new would cost less and find less.
//!
//! # Lost writes
//! A page and its sum may both be old if the device has lost writes. So the superblock and each step record a digest, the sum of all
//! pages' sums, and the later of the two has to fit when the checkpoint is opened.

use crate::media::Media;
use crate::superblock::{GROWN_VERSION, Superblock, VERSION};
use crate::{BLOCK, damaged, fits, set_word, word};
use daos_common::Result;
use daos_vos::{Recovery, VosPool};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use std::cell::{Cell, RefCell};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Pages written in one step at most. In tests few, so that a small arena takes several steps.
pub const STEP_PAGES: usize = if cfg!(test) { 12 } else { 256 };
/// Blocks of a step: each page may be in a different block of sums.
const STEP_BLOCKS: usize = 2 * STEP_PAGES;
const MAGIC: u64 = u64::from_le_bytes(*b"DAOSMDST");
const HEAD: u64 = 2;
const SUMS: u64 = HEAD + 1 + STEP_BLOCKS as u64;
const SUMS_IN_BLOCK: u64 = BLOCK / 8 - 1;
const NUMBERS: usize = 64;
const BLOCK_LEN: usize = BLOCK as usize;
/// Reads under way while a checkpoint is loaded.
const READS: usize = 8;

fn page_count(arena_bytes: u64) -> u64 {
    arena_bytes.div_ceil(BLOCK)
}

fn sums_blocks(arena_bytes: u64) -> u64 {
    page_count(arena_bytes).div_ceil(SUMS_IN_BLOCK)
}

/// Size of the checkpoint of an arena.
pub fn checkpoint_bytes(arena_bytes: u64) -> u64 {
    (SUMS + sums_blocks(arena_bytes) + page_count(arena_bytes)) * BLOCK
}

fn page_sum(page: u64, bytes: &[u8]) -> u64 {
    xxh3_64_with_seed(bytes, page).max(1)
}

/// The checkpoint of one store.
pub(crate) struct Checkpoint<M: Media> {
    media: M,
    generation: u64,
    arena_bytes: u64,
    /// Of the arena when the checkpoint was made.
    first_bytes: u64,
    /// Number of the last superblock.
    number: Cell<u64>,
    sums: RefCell<Vec<u64>>,
    digest: Cell<u64>,
}

/// What is written at once: blocks and where they belong.
#[derive(Default)]
pub(crate) struct Step {
    /// How many of its blocks are pages that were just collected.
    pub(crate) pages: u64,
    numbers: Vec<u32>,
    bytes: Vec<u8>,
    lineage: Lineage,
}

/// Where a step stands in the life of a checkpoint.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Lineage {
    /// Number of the superblock before it.
    superblock: u64,
    digest_before: u64,
    digest_after: u64,
}

impl Step {
    /// Adds a block; its bytes, to fill.
    fn add(&mut self, number: u64) -> &mut [u8; BLOCK_LEN] {
        self.numbers.push(number as u32);
        let at = self.bytes.len();
        self.bytes.resize(at + BLOCK_LEN, 0);
        self.bytes[at..].first_chunk_mut().unwrap_or_else(|| unreachable!("a block was just added"))
    }

    /// Stored form, with its head in front.
    fn encode(&self, generation: u64, needs: u64) -> Vec<u8> {
        let mut all = vec![0; BLOCK_LEN];
        assert!(self.numbers.len() <= STEP_BLOCKS, "a step fits into its place");
        assert_eq!(self.bytes.len(), self.numbers.len() * BLOCK_LEN, "each block of a step has a place");
        let Lineage { superblock, digest_before, digest_after } = self.lineage;
        let (count, body_sum) = (self.numbers.len() as u64, xxh3_64(&self.bytes));
        let words = [MAGIC, generation, count, needs, body_sum, superblock, digest_before, digest_after];
        for (index, value) in words.into_iter().enumerate() {
            set_word(&mut all, index * 8, value);
        }
        for (slot, number) in all[NUMBERS..].as_chunks_mut::<4>().0.iter_mut().zip(&self.numbers) {
            *slot = number.to_le_bytes();
        }
        let sum = xxh3_64(&all[..BLOCK_LEN - 8]);
        set_word(&mut all, BLOCK_LEN - 8, sum);
        all.extend_from_slice(&self.bytes);
        all
    }

    /// Runs of blocks that belong in a row: the first one's place, and the bytes.
    fn runs(&self) -> impl Iterator<Item = (u64, &[u8])> {
        let mut at = 0;
        self.numbers.chunk_by(|one, next| one + 1 == *next).map(move |run| {
            let start = at;
            at += run.len() * BLOCK_LEN;
            (u64::from(run[0]) * BLOCK, &self.bytes[start..at])
        })
    }
}

/// A decoded head of a step.
struct StepHead {
    numbers: Vec<u32>,
    needs: u64,
    sum: u64,
    lineage: Lineage,
}

impl StepHead {
    /// `None` if it is torn or of another store.
    fn decode(head: &[u8], generation: u64) -> Option<StepHead> {
        let sound = fits(word(head, BLOCK_LEN - 8), xxh3_64(head.get(..BLOCK_LEN - 8)?));
        let [magic, of, count, needs, sum] = [0, 8, 16, 24, 32].map(|at| word(head, at));
        if !sound || magic != MAGIC || of != generation || count > STEP_BLOCKS as u64 {
            return None;
        }
        let numbers = head[NUMBERS..].as_chunks::<4>().0.iter().take(count as usize);
        let lineage =
            Lineage { superblock: word(head, 40), digest_before: word(head, 48), digest_after: word(head, 56) };
        Some(StepHead { numbers: numbers.map(|number| u32::from_le_bytes(*number)).collect(), needs, sum, lineage })
    }
}

impl<M: Media> Checkpoint<M> {
    /// Prepares a device that may hold anything. It is a checkpoint after the first superblock.
    ///
    /// # Errors
    /// `NOSPACE`: smaller than [`checkpoint_bytes`]; `IO`.
    pub(crate) async fn format(media: M, generation: u64, arena_bytes: u64) -> Result<Checkpoint<M>> {
        if media.bytes() < checkpoint_bytes(arena_bytes) {
            let has = media.bytes();
            return Err(daos_common::Der::NOSPACE.err(format!("an image of {has} bytes for {arena_bytes} bytes")));
        }
        let sums = RefCell::new(vec![0; page_count(arena_bytes) as usize]);
        let image = Checkpoint {
            media,
            generation,
            arena_bytes,
            first_bytes: arena_bytes,
            number: Cell::new(0),
            sums,
            digest: Cell::new(0),
        };
        // No superblock, no step.
        image.put(0, &[0; 3 * BLOCK_LEN], true).await?;
        let blocks = sums_blocks(arena_bytes);
        let mut first = 0;
        while first < blocks {
            let count = (blocks - first).min(STEP_PAGES as u64);
            let mut bytes = vec![0; count as usize * BLOCK_LEN];
            for (index, block) in bytes.as_chunks_mut::<BLOCK_LEN>().0.iter_mut().enumerate() {
                image.encode_sums(first + index as u64, block);
            }
            image.put((SUMS + first) * BLOCK, &bytes, false).await?;
            first += count;
        }
        image.media.flush().await?;
        Ok(image)
    }

    /// Opens a checkpoint: makes its superblocks equal and its last step whole. The superblock, and the end of the log that its
    /// pages need.
    ///
    /// # Errors
    /// `DF_INVAL`: there is none, or it is damaged; `DF_INCOMPT`; `IO`.
    pub(crate) async fn open(media: M) -> Result<(Checkpoint<M>, Superblock, u64)> {
        let blocks = media.read(0, 2 * BLOCK_LEN).await?;
        let copies = [&blocks[..BLOCK_LEN], &blocks[BLOCK_LEN..2 * BLOCK_LEN]].map(Superblock::decode);
        let superblock = match copies {
            [Ok(one), Ok(two)] => {
                if one.number >= two.number {
                    one
                } else {
                    two
                }
            }
            [Ok(one), Err(_)] | [Err(_), Ok(one)] => one,
            [Err(error), Err(_)] => return Err(error),
        };
        let Superblock { generation, arena_bytes, number, .. } = superblock;
        if arena_bytes == 0 || arena_bytes > media.bytes() || checkpoint_bytes(arena_bytes) > media.bytes() {
            return Err(damaged(format!("an arena of {arena_bytes} bytes in an image of {}", media.bytes())));
        }
        let image = Checkpoint {
            media,
            generation,
            arena_bytes,
            number: Cell::new(number),
            first_bytes: superblock.first_bytes,
            sums: RefCell::default(),
            digest: Cell::new(0),
        };
        image.put_superblock(&superblock).await?;
        let head = StepHead::decode(&image.media.read(HEAD * BLOCK, BLOCK_LEN).await?, generation);
        let is_whole = match &head {
            Some(head) => image.redo_step(head).await?,
            None => false,
        };
        image.load_sums().await?;
        let is_now = |digest| fits(digest, image.digest.get());
        let is_current = match head.as_ref().map(|head| head.lineage) {
            // A crash has torn the head, so there is no telling how many steps followed the superblock.
            None => true,
            Some(step) if step.superblock < number => superblock.digest.is_none_or(is_now),
            Some(step) => is_now(step.digest_after) || (!is_whole && is_now(step.digest_before)),
        };
        if !is_current {
            return Err(damaged("the device has lost writes of the checkpoint"));
        }
        Ok((image, superblock, head.map_or(0, |head| head.needs)))
    }

    /// Writes the step that stands beside to its places; `false` if it is torn.
    async fn redo_step(&self, head: &StepHead) -> Result<bool> {
        if head.numbers.is_empty() {
            return Ok(false);
        }
        let bytes = self.media.read((HEAD + 1) * BLOCK, head.numbers.len() * BLOCK_LEN).await?;
        if !fits(head.sum, xxh3_64(&bytes)) {
            return Ok(false);
        }
        if !self.has_places(&head.numbers) {
            return Err(damaged("a step that belongs outside of the image"));
        }
        self.put_in_place(&Step {
            pages: 0,
            numbers: head.numbers.clone(),
            bytes: bytes.to_vec(),
            lineage: head.lineage,
        })
        .await?;
        Ok(true)
    }

    /// Whether all of these blocks hold sums or pages.
    fn has_places(&self, numbers: &[u32]) -> bool {
        numbers.iter().all(|number| (SUMS..checkpoint_bytes(self.arena_bytes) / BLOCK).contains(&u64::from(*number)))
    }

    /// Makes room for a larger arena, whose new pages are zeros. Replay still begins where `superblock` says.
    ///
    /// # Errors
    /// `NOSPACE`: smaller than [`checkpoint_bytes`]; `IO`.
    pub(crate) async fn grow(&mut self, arena_bytes: u64, superblock: &Superblock) -> Result<()> {
        if self.media.bytes() < checkpoint_bytes(arena_bytes) {
            let has = self.media.bytes();
            return Err(daos_common::Der::NOSPACE.err(format!("an image of {has} bytes for {arena_bytes} bytes")));
        }
        let added: Vec<u64> = (sums_blocks(self.arena_bytes)..sums_blocks(arena_bytes)).collect();
        self.arena_bytes = arena_bytes;
        self.sums.borrow_mut().resize(page_count(arena_bytes) as usize, 0);
        let write = async |number: &u64| {
            let mut block = [0; BLOCK_LEN];
            self.encode_sums(*number, &mut block);
            self.put(self.sums_place(*number) * BLOCK, &block, false).await
        };
        for numbers in added.chunks(STEP_PAGES) {
            try_join_all(numbers.iter().map(write)).await?;
        }
        self.media.flush().await?;
        self.commit(superblock.log_bytes, superblock.tail, superblock.previous).await
    }

    async fn load_sums(&self) -> Result<()> {
        let mut sums = Vec::with_capacity(page_count(self.arena_bytes) as usize);
        let blocks = sums_blocks(self.arena_bytes);
        let mut first = 0;
        while first < blocks {
            let count = sums_blocks(self.first_bytes).saturating_sub(first).clamp(1, STEP_PAGES as u64);
            let bytes = self.media.read(self.sums_place(first) * BLOCK, count as usize * BLOCK_LEN).await?;
            for (index, block) in bytes.as_chunks::<BLOCK_LEN>().0.iter().enumerate() {
                let number = first + index as u64;
                if !fits(word(block, BLOCK_LEN - 8), xxh3_64_with_seed(&block[..BLOCK_LEN - 8], number)) {
                    return Err(damaged(format!("checksums of pages, block {number}")));
                }
                sums.extend((0..SUMS_IN_BLOCK as usize).map(|index| word(block, index * 8)));
            }
            first += count;
        }
        sums.truncate(page_count(self.arena_bytes) as usize);
        assert_eq!(sums.len() as u64, page_count(self.arena_bytes), "each page has a sum");
        self.digest.set(sums.iter().copied().fold(0, u64::wrapping_add));
        self.sums.replace(sums);
        Ok(())
    }

    /// Puts every page into an arena that is made anew.
    ///
    /// # Errors
    /// `DF_INVAL`: a page doesn't fit its checksum; `IO`.
    pub(crate) async fn load(&self, into: &mut Recovery) -> Result<()> {
        let runs = self.written_runs();
        let reads = runs.into_iter().map(|(first, count)| async move {
            let bytes = self.media.read(self.page_offset(first), count * BLOCK_LEN).await;
            (first, bytes)
        });
        let mut reads = std::pin::pin!(stream::iter(reads).buffered(READS));
        while let Some((first, bytes)) = reads.next().await {
            let bytes = bytes?;
            for (index, block) in bytes.as_chunks::<BLOCK_LEN>().0.iter().enumerate() {
                let page = first + index as u64;
                if !fits(self.sums.borrow()[page as usize], page_sum(page, block)) {
                    return Err(damaged(format!("page {page} of the image (checksum)")));
                }
            }
            into.put_pages(first, &bytes)?;
        }
        Ok(())
    }

    /// Runs of pages that were ever written, each at most a step long.
    fn written_runs(&self) -> Vec<(u64, usize)> {
        let mut runs: Vec<(u64, usize)> = Vec::new();
        for (page, _) in self.sums.borrow().iter().enumerate().filter(|(_, sum)| **sum != 0) {
            match runs.last_mut() {
                Some((first, count))
                    if self.page_offset(*first) + *count as u64 * BLOCK == self.page_offset(page as u64)
                        && *count < STEP_PAGES =>
                {
                    *count += 1
                }
                _ => runs.push((page as u64, 1)),
            }
        }
        runs
    }

    fn page_offset(&self, page: u64) -> u64 {
        (SUMS + sums_blocks(self.first_bytes).max(page / SUMS_IN_BLOCK + 1) + page) * BLOCK
    }

    /// The block of the checkpoint that has a block of sums.
    fn sums_place(&self, number: u64) -> u64 {
        SUMS + number + if number < sums_blocks(self.first_bytes) { 0 } else { number * SUMS_IN_BLOCK }
    }

    /// Takes changed pages from `from` on, which moves behind them; `None` when there are no more.
    ///
    /// # Errors
    /// `DF_INVAL`: never for a store of this image.
    pub(crate) fn collect(&self, vos: &VosPool, from: &mut u64) -> Result<Option<Step>> {
        let next = || vos.next_changed_page(*from).inspect(|page| *from = page + 1);
        let pages: Vec<u64> = std::iter::from_fn(next).take(STEP_PAGES).collect();
        (!pages.is_empty()).then(|| self.step_of(vos, &pages)).transpose()
    }

    /// A step that writes these pages as they are now, with their sums.
    ///
    /// # Errors
    /// As [`Checkpoint::collect`].
    pub(crate) fn step_of(&self, vos: &VosPool, pages: &[u64]) -> Result<Step> {
        assert!(pages.len() <= STEP_PAGES && pages.is_sorted(), "a step has few pages, in order");
        let (mut step, digest_before) = (Step { pages: pages.len() as u64, ..Step::default() }, self.digest.get());
        for &page in pages {
            let block = step.add(self.page_offset(page) / BLOCK);
            vos.take_page(page, block)?;
            let sum = page_sum(page, block);
            let old = std::mem::replace(&mut self.sums.borrow_mut()[page as usize], sum);
            self.digest.set(self.digest.get().wrapping_sub(old).wrapping_add(sum));
        }
        step.lineage = Lineage { superblock: self.number.get(), digest_before, digest_after: self.digest.get() };
        for neighbours in pages.chunk_by(|one, next| one / SUMS_IN_BLOCK == next / SUMS_IN_BLOCK) {
            let number = neighbours[0] / SUMS_IN_BLOCK;
            self.encode_sums(number, step.add(self.sums_place(number)));
        }
        Ok(step)
    }

    /// Reads one block of sums and its pages, the blocks in turn by `round`; the pages to write so that all of that is sound again.
    pub(crate) async fn find_damage(&self, round: u64) -> Vec<u64> {
        let number = round % sums_blocks(self.arena_bytes);
        let (first, mut expected) = (number * SUMS_IN_BLOCK, [0; BLOCK_LEN]);
        self.encode_sums(number, &mut expected);
        let sum_of = |page: u64| word(&expected, (page - first) as usize * 8);
        let mut damaged: Vec<u64> = (first..first + SUMS_IN_BLOCK).filter(|page| sum_of(*page) != 0).collect();
        if let Some(last) = damaged.last()
            && let Ok(pages) = self.media.read(self.page_offset(first), (last + 1 - first) as usize * BLOCK_LEN).await
        {
            damaged.retain(|&page| {
                sum_of(page) != page_sum(page, &pages[(page - first) as usize * BLOCK_LEN..][..BLOCK_LEN])
            });
        }
        let stored = self.media.read(self.sums_place(number) * BLOCK, BLOCK_LEN).await;
        if damaged.is_empty() && !stored.is_ok_and(|stored| *stored == expected) {
            damaged.push(first);
        }
        damaged
    }

    fn encode_sums(&self, number: u64, block: &mut [u8; BLOCK_LEN]) {
        let sums = self.sums.borrow();
        let sums = sums.iter().skip((number * SUMS_IN_BLOCK) as usize).take(SUMS_IN_BLOCK as usize);
        for (index, sum) in sums.enumerate() {
            set_word(block, index * 8, *sum);
        }
        let sum = xxh3_64_with_seed(&block[..BLOCK_LEN - 8], number);
        set_word(block, BLOCK_LEN - 8, sum);
    }

    /// Writes a step whose pages show nothing that isn't durable in the log up to `needs`.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) async fn write(&self, step: &Step, needs: u64) -> Result<()> {
        assert!(self.has_places(&step.numbers), "a step writes only sums and pages");
        assert_eq!(step.lineage.digest_after, self.digest.get(), "steps are written in the order of their collection");
        self.put(HEAD * BLOCK, &step.encode(self.generation, needs), true).await?;
        self.put_in_place(step).await
    }

    async fn put_in_place(&self, step: &Step) -> Result<()> {
        try_join_all(step.runs().map(|(at, bytes)| self.put(at, bytes, false))).await?;
        self.media.flush().await
    }

    async fn put(&self, at: u64, bytes: &[u8], durable: bool) -> Result<()> {
        let mut buffer = self.media.buffer(bytes.len());
        buffer.copy_from_slice(bytes);
        match durable {
            true => self.media.write(at, buffer).await,
            false => self.media.write_behind(at, buffer).await,
        }
    }

    /// Lets replay begin at another place.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) async fn commit(&self, log_bytes: u64, tail: u64, previous: u64) -> Result<()> {
        assert!(tail.is_multiple_of(BLOCK), "replay begins at a group");
        self.number.set(self.number.get() + 1);
        let Checkpoint { generation, arena_bytes, .. } = *self;
        let number = self.number.get();
        self.put_superblock(&Superblock {
            version: if self.first_bytes == arena_bytes { VERSION } else { GROWN_VERSION },
            first_bytes: self.first_bytes,
            generation,
            number,
            arena_bytes,
            log_bytes,
            tail,
            previous,
            digest: Some(self.digest.get()),
        })
        .await
    }

    async fn put_superblock(&self, superblock: &Superblock) -> Result<()> {
        let mut block = [0; BLOCK_LEN];
        superblock.encode(&mut block);
        self.put(0, &block, true).await?;
        self.put(BLOCK, &block, true).await
    }
}
