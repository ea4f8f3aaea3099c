//! Parity of transactions that punch what they have written.

use crate::Scene;
use daos_client::{Transaction, UserMemory, View};
use daos_common::{Iod, IodKind, Recx};

/// What a transaction does to one array.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Writes ten records of this size; 0 punches them.
    Records(u64),
    PunchDkey,
}

/// Aim: a punch of the dkey ends the record size of an erasure-coded array, also of one that the same transaction has written: the commit
/// succeeds, and the parity agrees with the data.
#[test]
fn a_punch_in_a_transaction_ends_the_record_size() {
    use Step::{PunchDkey, Records};
    const TRANSACTIONS: [&[Step]; 5] = [
        &[Records(8), PunchDkey],
        &[Records(8), PunchDkey, Records(2)],
        &[PunchDkey, Records(0)],
        &[Records(4)],
        &[Records(4), PunchDkey, Records(0)],
    ];
    Scene::play(3, 1, "EC_2P1G1", async |scene| {
        let (context, object, mut bytes) = (&scene.client.context, scene.open(0).expect("an object"), [7; 80]);
        for steps in TRANSACTIONS {
            let transaction = Transaction::open(&scene.client.container, 0).expect("a transaction");
            for step in steps {
                let (view, dkey) = (View::In(transaction.clone()), b"d".to_vec());
                let done = match *step {
                    PunchDkey => object.punch_dkey(context, view, 0, dkey).await,
                    Records(size) => {
                        let recxs = vec![Recx { idx: 5, nr: 10 }];
                        let iod = Iod { akey: b"a".into(), kind: IodKind::Array, size, recxs, flags: 0 };
                        // SAFETY: `bytes` outlives the operation, which is awaited here.
                        let memory = unsafe { UserMemory::new([(bytes.as_mut_ptr(), bytes.len())]) };
                        object.update(context, view, 0, dkey.into(), vec![iod].into(), &[memory]).await
                    }
                };
                done.unwrap_or_else(|error| panic!("{steps:?}: {error}"));
            }
            transaction.commit(context).await.unwrap_or_else(|error| panic!("{steps:?}: {error}"));
            object.verify(context, 0).await.unwrap_or_else(|error| panic!("{steps:?}: {error}"));
        }
    });
}
