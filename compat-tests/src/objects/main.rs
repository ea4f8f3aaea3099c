//! `object-checks`: objects in a container through the crate `object_store` (`daos_object_store`): `object-checks
//! suite|example|names|races|killed|old|model SEEDS`.
//!
//! Runs on the system that the environment names (`DAOS_POOL`, `DAOS_CONT`; see `daos_server dev`). Each check begins with an empty
//! container and leaves it so.

#[path = "../../../bindings/object-store/examples/objects.rs"]
mod example;
mod model;
mod names;
mod old;
mod races;

use daos_object_store::DaosStore;
use futures_util::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, integration};
use std::process::{Child, Command, Stdio};

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("{name} is not set"))
}

fn open() -> DaosStore {
    DaosStore::open(&variable("DAOS_POOL"), &variable("DAOS_CONT")).expect("the container opens")
}

/// This program once more, with other arguments.
fn again(arguments: &[&str]) -> Child {
    let program = std::env::current_exe().expect("this program has a path");
    Command::new(program).args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("it runs")
}

/// Locations of all objects, in order.
async fn locations(store: &DaosStore) -> Vec<String> {
    let mut found: Vec<String> =
        store.list(None).map_ok(|meta| meta.location.to_string()).try_collect().await.expect("a listing");
    found.sort_unstable();
    found
}

async fn contents(store: &DaosStore, location: &Path) -> Vec<u8> {
    store.get(location).await.expect("an object").bytes().await.expect("its contents").to_vec()
}

/// The tests that the crate has for stores, but for those of what is optional and missing here (uploads and listings by pages
/// of other interfaces).
async fn suite(store: &DaosStore) {
    integration::put_get_delete_list(store).await;
    integration::list_with_offset_exclusivity(store).await;
    integration::put_get_attributes(store).await;
    integration::get_opts(store).await;
    integration::put_opts(store, true).await;
    for left in locations(store).await {
        store.delete(&Path::from(left)).await.expect("it is removed");
    }
    integration::stream_get(store).await;
    integration::list_uses_directories_correctly(store).await;
    integration::list_with_delimiter(store).await;
    integration::rename_and_copy(store).await;
    integration::copy_if_not_exists(store).await;
    integration::copy_rename_nonexistent_object(store).await;
    integration::multipart_race_condition(store, true).await;
    integration::multipart_out_of_order(store).await;
    let missing = integration::get_nonexistent_object(store, None).await;
    assert!(matches!(missing, Err(object_store::Error::NotFound { .. })), "{missing:?}");
}

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let store = open();
    match arguments[..] {
        ["suite"] => suite(&store).await,
        ["example"] => {
            tokio::task::spawn_blocking(|| example::main().expect("the example runs")).await.expect("it ends")
        }
        ["names"] => names::run(&store).await,
        ["model", seeds] => model::run(seeds.parse().expect("a number")),
        ["races"] => races::run(&store).await,
        ["killed"] => races::killed(&store).await,
        ["old"] => old::run(&store).await,
        ["count", rounds] => return races::count(&store, rounds.parse().expect("a number")).await,
        ["come-and-go", name, rounds] => {
            return races::come_and_go(&store, name, rounds.parse().expect("a number")).await;
        }
        ["replace", rounds] => return races::replace(&store, rounds.parse().expect("a number")).await,
        ["begin"] => return races::begin(&store).await,
        _ => {
            eprintln!("usage: object-checks suite|example|names|races|killed|old|model SEEDS");
            std::process::exit(2);
        }
    }
    for left in locations(&store).await {
        store.delete(&Path::from(left)).await.expect("it is removed");
    }
    println!("ok");
}
