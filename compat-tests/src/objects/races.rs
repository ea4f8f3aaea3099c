//! Several processes at once, and one that dies.

use crate::names::Mount;
use crate::{again, contents, locations};
use bytes::Bytes;
use daos_object_store::DaosStore;
use futures_util::{FutureExt, StreamExt};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode};
use std::io::{BufRead, BufReader};
use std::process::Child;
use std::time::Duration;

/// Processes that do the same.
const PROCESSES: u32 = 3;
/// More than one piece of a read.
const LARGE_BYTES: usize = (17 << 20) + 1;

fn end(children: Vec<Child>) {
    for mut child in children {
        assert!(child.wait().expect("it ends").success());
    }
}

/// Aim: of processes that update an object at the same time none undoes another's change; what one puts into a folder while another
/// empties it is there; readers get whole objects.
pub async fn run(store: &DaosStore) {
    let rounds = 25;
    end((0..PROCESSES).map(|_| again(&["count", &rounds.to_string()])).collect());
    let counted = contents(store, &Path::from("count")).await;
    assert_eq!(String::from_utf8_lossy(&counted), (PROCESSES * rounds).to_string());

    end((0..PROCESSES).map(|process| again(&["come-and-go", &process.to_string(), "30"])).collect());
    assert!(!Mount::new().has("/folder"), "the last one leaves no folder");

    let large = Path::from("large");
    store.put(&large, vec![0; LARGE_BYTES].into()).await.expect("put");
    // On a busy host the writer may end during the first read.
    for attempt in 1.. {
        if versions_read_beside_writer(store, &large).await > 1 {
            break;
        }
        assert!(attempt < 10, "the reader never meets a second version");
    }
    in_pieces(store).await;
}

async fn versions_read_beside_writer(store: &DaosStore, large: &Path) -> usize {
    let mut writer = again(&["replace", "8"]);
    let mut versions = std::collections::BTreeSet::new();
    while writer.try_wait().expect("it is ours").is_none() {
        let found = contents(store, large).await;
        assert_eq!(found.len(), LARGE_BYTES);
        assert!(found.iter().all(|byte| *byte == found[0]), "parts of several versions");
        versions.insert(found[0]);
    }
    end(vec![writer]);
    versions.len()
}

/// Aim: what is written, copied and read in pieces comes back in order, wherever its buffers end.
async fn in_pieces(store: &DaosStore) {
    let buffers = (1..=3u8).map(|byte| Bytes::from(vec![byte; LARGE_BYTES / 2]));
    let (put, copied) = (Path::from("put"), Path::from("copied"));
    store.put(&put, buffers.clone().collect()).await.expect("put");
    store.copy(&put, &copied).await.expect("copied");
    assert!(contents(store, &copied).await == buffers.collect::<Vec<_>>().concat(), "other contents");

    // More pieces than there are calls at a time, whose readers do something else meanwhile.
    let mut readers = Vec::new();
    for _ in 0..20 {
        readers.push(store.get(&copied).await.expect("an object").into_stream());
    }
    for reader in &mut readers {
        let _ = reader.next().now_or_never();
    }
    let other = tokio::time::timeout(Duration::from_secs(30), store.head(&put)).await;
    other.expect("readers don't hold others up").expect("an object");
}

/// Adds 1 to a number in an object, again and again.
pub async fn count(store: &DaosStore, rounds: u32) {
    let location = Path::from("count");
    let mut left = rounds;
    while left > 0 {
        let (number, mode) = match store.get(&location).await {
            Err(Error::NotFound { .. }) => (0, PutMode::Create),
            found => {
                let found = found.expect("the number");
                let tag = found.meta.e_tag.clone();
                let text = found.bytes().await.expect("its digits");
                let number = String::from_utf8_lossy(&text).parse::<u32>().expect("a number");
                (number, PutMode::Update(object_store::UpdateVersion { e_tag: tag, version: None }))
            }
        };
        match store.put_opts(&location, (number + 1).to_string().into(), mode.into()).await {
            Err(Error::Precondition { .. } | Error::AlreadyExists { .. }) => {}
            put => {
                put.expect("put");
                left -= 1;
            }
        }
    }
}

/// Puts an object into a folder that others fill and empty, and removes it.
pub async fn come_and_go(store: &DaosStore, name: &str, rounds: u32) {
    let location = Path::from(format!("folder/deep/{name}"));
    for round in 0..rounds {
        store.put(&location, round.to_string().into()).await.expect("put");
        assert_eq!(contents(store, &location).await, round.to_string().into_bytes());
        store.delete(&location).await.expect("removed");
    }
}

/// Replaces a large object.
pub async fn replace(store: &DaosStore, rounds: u8) {
    for round in 1..=rounds {
        store.put(&Path::from("large"), vec![round; LARGE_BYTES].into()).await.expect("put");
    }
}

/// Begins an upload, says so and waits.
pub async fn begin(store: &DaosStore) {
    let mut upload = store.put_multipart(&Path::from("new/half")).await.expect("an upload");
    upload.put_part(vec![1; 100_000].into()).await.expect("a part");
    println!("begun");
    tokio::time::sleep(Duration::from_secs(600)).await;
}

/// Aim: what a killed writer has begun is seen by nobody, and can be removed.
pub async fn killed(store: &DaosStore) {
    let mut writer = again(&["begin"]);
    let mut said = String::new();
    BufReader::new(writer.stdout.take().expect("piped")).read_line(&mut said).expect("it says something");
    assert_eq!(said, "begun\n");
    writer.kill().expect("it is killed");
    writer.wait().expect("it ends");
    assert!(locations(store).await.is_empty());
    let listed = store.list_with_delimiter(None).await.expect("a listing");
    assert!(listed.common_prefixes.is_empty() && listed.objects.is_empty(), "{listed:?}");
    assert!(matches!(store.get(&Path::from("new/half")).await, Err(Error::NotFound { .. })));
    for (age, removed) in [(Duration::from_secs(3600), 0), (Duration::ZERO, 1), (Duration::ZERO, 0)] {
        assert_eq!(store.remove_abandoned(age).await.expect("they are found"), removed, "{age:?}");
    }
}
