//! What steps cost as a system grows.

use daos_sim::growth::{Cost, FILE_STEPS, measure};

fn cost<'a>(costs: &'a [Cost], step: &str) -> &'a Cost {
    costs.iter().find(|cost| cost.step == step).unwrap()
}

/// Aim: a start, a join and a pool cost each rank at most logarithmically many messages, and no rank many more than others; the
/// counts are always the same.
#[test]
fn messages_grow_logarithmically() {
    let measured: Vec<Vec<Cost>> = [8, 16, 32].map(|engines| measure(engines).unwrap()).into();
    for costs in &measured {
        for step in ["start", "join"] {
            let Cost { engines, messages, most, .. } = *cost(costs, step);
            let doublings = f64::from(engines).log2();
            assert!(
                messages <= doublings && most as f64 <= 4.0 * doublings,
                "{step}, {engines} engines: {messages}, {most}"
            );
        }
    }
    for created in measured.iter().map(|costs| cost(costs, "pool create")) {
        assert!(created.messages <= 5.0, "{} engines: {}", created.engines, created.messages);
    }
    assert_eq!(measure(8).unwrap(), measured[0]);
}

/// Aim: when the same amount of data moves, each rank sends no more messages in a larger pool: it doesn't ask all others.
#[test]
fn rebuild_grows_with_the_data() {
    let [small, large] = [36, 72].map(|engines| cost(&measure(engines).unwrap(), "rebuild").messages);
    assert!(large < small * 1.2 && large < 72.0, "{small} and {large} messages for each rank");
}

/// Aim: an operation on a small file takes no more messages in a larger pool, in either kind of container.
#[test]
fn file_operations_are_flat() {
    let [small, large] = [16, 64].map(|engines| measure(engines).unwrap());
    for step in FILE_STEPS.into_iter().flat_map(|step| [step.into(), format!("{step}, classic")]) {
        let [small, large] = [&small, &large].map(|costs| cost(costs, &step).messages);
        assert!(small >= 2.0 && large <= small * 1.25, "{step}: {small} and {large} messages");
    }
}
