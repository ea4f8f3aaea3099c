//! `api-models`: random calls of the C API against plain models in memory (`api-models object|array|kv|pipeline`), or
//! against a local file system (`api-models posix`; `posix-tree` continues with a tree that both sides already hold).
//!
//! Runs on the system that the environment names (`DAOS_POOL`, `DAOS_CONT`; see `daos_server dev`). `SEED` replays a run,
//! `STEPS` lengthens it, and `COPIES` (2 to 6) makes objects replicated. It prints the seed first and says at which step a call and its model part.

mod array;
mod c;
mod kv;
mod object;
mod pipeline;
mod posix;
mod random;

use c::Session;
use random::Random;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

fn main() {
    let which = std::env::args().nth(1).unwrap_or_default();
    if which == "posix-client" {
        return posix::run_client(&std::env::args().skip(2).collect::<Vec<_>>());
    }
    let (run, steps): (fn(&Session, &mut Random, u64), u64) = match which.as_str() {
        "object" => (object::run, 1500),
        "array" => (array::run, 600),
        "kv" => (kv::run, 1500),
        "pipeline" => (pipeline::run, 300),
        "posix" => (posix::run, 1200),
        "posix-tree" => (posix::run_tree, 300),
        _ => {
            eprintln!("usage: api-models object|array|kv|pipeline|posix|posix-tree");
            std::process::exit(2);
        }
    };
    let seed = daos_seeds::seed();
    let steps = number("STEPS").unwrap_or(steps);
    println!("SEED={seed} STEPS={steps}");
    let session = Session::open(number("COPIES").unwrap_or(1) as u32);
    run(&session, &mut Random::new(seed), steps);
    session.close();
    println!("ok");
}
