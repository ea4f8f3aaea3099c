//! Data that changes on its way.

use super::fake::World;
use crate::object::handle::{OPEN_RW, Object};
use crate::runtime::memory::UserMemory;
use daos_common::checksum::{Kind, Scheme};
use daos_common::{Der, Iod, IodKind, Recx};
use daos_fabric::{MemoryConfig, MemoryNetwork};
use daos_wire::Opcode;

/// Aim: data that changes once in a while, in the message or by RMA, in one part or scattered, is sent again without the caller's
/// notice; when it always does, the caller is told, and never given wrong data. A fetch that is repeated asks the target to verify.
#[test]
fn damage_on_the_way_is_found() {
    let scheme = Scheme { kind: Kind::Crc32, chunk_bytes: 1024 };
    let world = World::with_scheme(MemoryNetwork::new(MemoryConfig::default()), Some(scheme));
    let object = Object::open(&world.container, world.oid(0), OPEN_RW).unwrap();
    let seen = |opcode: Opcode| world.fake.seen.borrow().get(&(opcode as u16)).copied().unwrap_or(0);
    for (records, size) in [(5u64, 3u64), (70, 1000)] {
        let iod = |akey: &[u8]| {
            let recxs = vec![Recx { idx: 700, nr: records - 2 }, Recx { idx: 9000, nr: 2 }];
            Iod { akey: akey.into(), kind: IodKind::Array, size, recxs, flags: 0 }
        };
        let bytes = (records * size) as usize;
        let mut data: Vec<u8> = (0..2 * bytes).map(|at| (at * 13) as u8).collect();
        let (first, second) = data.split_at_mut(bytes);
        let (left, right) = second.split_at_mut(bytes / 3);
        // SAFETY: the parts outlive the memory.
        #[allow(unsafe_code)]
        let scattered =
            unsafe { UserMemory::new([(left.as_mut_ptr(), left.len()), (right.as_mut_ptr(), right.len())]) };
        let from = [UserMemory::of_buffer(first), scattered];
        let put = || async {
            let iods = vec![iod(b"a"), iod(b"b")];
            object.update(&world.client, 0, 0, b"dkey".into(), iods.into(), &from).await
        };
        let mut back = vec![0u8; 2 * bytes];
        let (head, tail) = back.split_at_mut(bytes);
        let to = [UserMemory::of_buffer(head), UserMemory::of_buffer(tail)];
        let get = || async {
            let iods = vec![iod(b"a"), iod(b"b")];
            object.fetch(&world.client, 0, 0, b"dkey".into(), iods.into(), &to).await
        };
        for damages in 0..3 {
            let (updates, fetches, verified) =
                (seen(Opcode::ObjUpdate), seen(Opcode::ObjFetch), world.fake.verified.get());
            world.fake.damage.set(damages);
            world.run(put()).unwrap();
            world.fake.damage.set(damages);
            world.run(get()).unwrap();
            let again = (seen(Opcode::ObjUpdate) - updates, seen(Opcode::ObjFetch) - fetches);
            assert_eq!((again, world.fake.verified.get() - verified), ((damages + 1, damages + 1), damages));
        }
        world.fake.damage.set(u32::MAX);
        assert_eq!(world.run(put()).unwrap_err().code(), Der::CSUM);
        assert_eq!(world.run(get()).unwrap_err().code(), Der::CSUM);
        world.fake.damage.set(0);
        world.run(get()).unwrap();
        assert_eq!(back, data);
    }
}
