//! POSIX ACLs, as Linux has them in the extended attributes [`ACCESS`] and [`DEFAULT`]. Little-endian:
//!
//! | offset | type | field |
//! |---|---|---|
//! | 0 | u32 | version 2 |
//! | 4 + 8 i | u16 | tag |
//! | 6 + 8 i | u16 | permissions |
//! | 8 + 8 i | u32 | user or group id |
//!
//! In an access ACL, the permissions of the owner, the mask and the others are those of the mode, whatever is stored. So `chmod` needn't
//! know of ACLs, and that of an older client is right, too.

/// The attribute of a file's or directory's own ACL.
pub const ACCESS: &[u8] = b"system.posix_acl_access";
/// The attribute of the ACL that a directory hands down.
pub const DEFAULT: &[u8] = b"system.posix_acl_default";

const VERSION: [u8; 4] = 2u32.to_le_bytes();
const NO_ID: u32 = u32::MAX;

/// Who an entry is about, in the order in which entries stand.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Tag {
    Owner = 0x01,
    User = 0x02,
    OwningGroup = 0x04,
    Group = 0x08,
    Mask = 0x10,
    Other = 0x20,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Entry {
    tag: Tag,
    permissions: u32,
    id: u32,
}

/// A valid ACL.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Acl(Vec<Entry>);

impl Acl {
    /// From the value of an attribute; `None` if that is no valid ACL.
    pub fn unpack(bytes: &[u8]) -> Option<Acl> {
        let (entries, []) = bytes.strip_prefix(&VERSION)?.as_chunks::<8>() else { return None };
        let entry = |bytes: &[u8; 8]| {
            let word = u64::from_le_bytes(*bytes);
            let tags = [Tag::Owner, Tag::User, Tag::OwningGroup, Tag::Group, Tag::Mask, Tag::Other];
            let tag = tags.into_iter().find(|tag| *tag as u16 == word as u16)?;
            let (permissions, is_named) = (u32::from((word >> 16) as u16), matches!(tag, Tag::User | Tag::Group));
            let id = if is_named { (word >> 32) as u32 } else { NO_ID };
            (permissions <= 7 && is_named == (id != NO_ID)).then_some(Entry { tag, permissions, id })
        };
        let acl = Acl(entries.iter().map(entry).collect::<Option<_>>()?);
        let count = |tag| acl.0.iter().filter(|entry| entry.tag == tag).count();
        let masks_min = usize::from(count(Tag::User) + count(Tag::Group) > 0);
        let is_valid = acl.0.is_sorted_by_key(|entry| entry.tag)
            && [Tag::Owner, Tag::OwningGroup, Tag::Other].map(count) == [1; 3]
            && (masks_min..=1).contains(&count(Tag::Mask));
        is_valid.then_some(acl)
    }

    /// Whether a value has no entries, which removes an ACL.
    pub fn is_empty_value(bytes: &[u8]) -> bool {
        bytes.is_empty() || bytes == VERSION
    }

    /// The value of its attribute.
    pub fn pack(&self) -> Vec<u8> {
        let word = |entry: &Entry| entry.tag as u64 | u64::from(entry.permissions) << 16 | u64::from(entry.id) << 32;
        VERSION.into_iter().chain(self.0.iter().flat_map(|entry| word(entry).to_le_bytes())).collect()
    }

    /// Whether it says no more than a mode.
    pub fn is_minimal(&self) -> bool {
        self.0.len() == 3
    }

    /// The permission bits of the mode that goes with it.
    pub fn mode(&self) -> u32 {
        self.0.iter().filter_map(|entry| Some(entry.permissions << self.shift_of(entry.tag)?)).sum()
    }

    /// The same after a `chmod`.
    #[must_use]
    pub fn with_mode(&self, mode: u32) -> Acl {
        let permissions = |entry: &Entry| self.shift_of(entry.tag).map_or(entry.permissions, |shift| mode >> shift & 7);
        Acl(self.0.iter().map(|entry| Entry { permissions: permissions(entry), ..*entry }).collect())
    }

    /// Whether it grants `R_OK`, `W_OK` and `X_OK` to a user who is not the owner. `group` owns the file.
    pub fn grants(&self, wanted: i32, uid: u32, group: u32, is_member: impl Fn(u32) -> bool) -> bool {
        let of = |tag| self.0.iter().filter(move |entry| entry.tag == tag);
        let mask = of(Tag::Mask).next().map_or(7, |mask| mask.permissions);
        let suffices = |permissions: u32| wanted as u32 & !permissions & 7 == 0;
        if let Some(own) = of(Tag::User).find(|entry| entry.id == uid) {
            return suffices(own.permissions & mask);
        }
        let mut groups = of(Tag::OwningGroup)
            .filter(|_| is_member(group))
            .chain(of(Tag::Group).filter(|entry| is_member(entry.id)))
            .peekable();
        match groups.peek() {
            Some(_) => groups.any(|entry| suffices(entry.permissions & mask)),
            None => of(Tag::Other).any(|entry| suffices(entry.permissions)),
        }
    }

    /// Where a mode has the permissions of an entry.
    fn shift_of(&self, tag: Tag) -> Option<u32> {
        match tag {
            Tag::Owner => Some(6),
            Tag::Mask => Some(3),
            Tag::OwningGroup if self.is_minimal() => Some(3),
            Tag::Other => Some(0),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(entries: &[(Tag, u32, u32)]) -> Vec<u8> {
        Acl(entries.iter().map(|&(tag, permissions, id)| Entry { tag, permissions, id }).collect()).pack()
    }

    const SHARED: [(Tag, u32, u32); 6] = [
        (Tag::Owner, 7, NO_ID),
        (Tag::User, 0, 11),
        (Tag::OwningGroup, 4, NO_ID),
        (Tag::Group, 3, 22),
        (Tag::Mask, 6, NO_ID),
        (Tag::Other, 1, NO_ID),
    ];

    /// Aim: only what Linux takes for an ACL is one.
    #[test]
    fn validity() {
        assert_eq!(Acl::unpack(&value(&SHARED)).map(|acl| (acl.pack(), acl.mode())), Some((value(&SHARED), 0o761)));
        for left_out in [0, 2, 4, 5] {
            assert_eq!(
                Acl::unpack(&value(&[&SHARED[..left_out], &SHARED[left_out + 1..]].concat())),
                None,
                "{left_out}"
            );
        }
        assert_eq!(Acl::unpack(&value(&[SHARED[2], SHARED[0], SHARED[5]])), None);
        assert_eq!(Acl::unpack(&value(&SHARED)[..51]), None);
        assert_eq!(Acl::unpack(&value(&[SHARED[0], SHARED[2], SHARED[5]])).map(|acl| acl.mode()), Some(0o741));
    }

    /// Aim: a named user counts before groups, rights of different groups don't add up, and the mask limits all but the others.
    #[test]
    fn checks() {
        let acl = Acl::unpack(&value(&SHARED)).unwrap();
        let granted = |acl: &Acl, uid, groups: &[u32]| {
            (0..8).filter(|wanted| acl.grants(*wanted, uid, 20, |gid| groups.contains(&gid))).collect::<Vec<_>>()
        };
        assert_eq!(granted(&acl, 11, &[20, 22]), [0]);
        assert_eq!(granted(&acl, 12, &[20, 22]), [0, 2, 4]);
        assert_eq!(granted(&acl, 12, &[]), [0, 1]);
        assert_eq!(granted(&acl.with_mode(0o710), 12, &[22]), [0, 1]);
    }
}
