//! Runs the checker, and prints state counts and counterexamples.

use stateright::{Checker, Expectation, HasDiscoveries, Model};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::time::Instant;

/// A model that can be checked on other threads, and printed.
pub trait Checkable:
    Model<State: Clone + Eq + Hash + Send + Sync, Action: Clone + Eq + Debug> + Copy + Debug + Send + Sync + 'static
{
}

/// Visits all states of each model. Each invariant has to hold in all, and each `sometimes` property in at least one of the models.
pub fn exhaust<M: Checkable>(models: &[M]) {
    let mut unreached = names(&models[0], &Expectation::Sometimes);
    for model in models {
        let began = Instant::now();
        // Depth first, since that keeps no frontier of states.
        let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
        let found = checker.discoveries();
        if let Some(name) = names(model, &Expectation::Always).into_iter().find(|name| found.contains_key(name)) {
            refute(*model, name);
            panic!("{model:?} violates \"{name}\"");
        }
        println!("{:>9} states in {:.1?}: {model:?}", checker.unique_state_count(), began.elapsed());
        unreached.retain(|name| !found.contains_key(name));
    }
    assert!(unreached.is_empty(), "never reached: {unreached:?}");
}

/// Prints a short counterexample to an invariant, which has to have one.
pub fn refute<M: Checkable>(model: M, name: &'static str) {
    let checker = model.checker().finish_when(HasDiscoveries::AnyOf([name].into())).spawn_bfs().join();
    let path = checker.discovery(name).unwrap_or_else(|| panic!("{model:?} doesn't violate \"{name}\""));
    println!("{model:?} violates \"{name}\":");
    for action in path.into_actions() {
        println!("    {action:?}");
    }
}

fn names(model: &impl Model, expectation: &Expectation) -> BTreeSet<&'static str> {
    model.properties().iter().filter(|it| it.expectation == *expectation).map(|it| it.name).collect()
}
