//! The index by creation order of a group's links, or of an object's attributes: their names at the positions 0 to N − 1.
//!
//! The connector alone leaves an index wrong after a call that it refuses, and after concurrent calls. The names themselves, and the
//! creation number that each has, are right. So an index is believed only if it has exactly the names that exist.
//!
//! Cost: appending is constant. A removal reads the index, and writes the entries after the one that goes.

use super::format::{ATTRIBUTES, LINK, LINK_ORDER, damaged, decode_number};
use super::{Value, View};
use crate::errors::Outcome;
use crate::types::Token;

/// What an index lists.
#[derive(Clone, Copy)]
pub(super) enum Index {
    Links,
    Attributes,
}

impl Index {
    /// The number that the next member gets.
    pub(super) fn next_number(self, view: &mut View, object: Token) -> Outcome<u64> {
        Ok(self.counters(view, object)?[1])
    }

    /// The creation number of a member.
    pub(super) fn number_of(self, view: &mut View, object: Token, name: &[u8]) -> Outcome<Option<u64>> {
        let (dkey, akey) = self.number_key(name);
        view.get_number(object, dkey, &akey)
    }

    /// The existing names, which are sorted, in the order of their creation.
    pub(super) fn in_order(self, view: &mut View, object: Token, names: &[Vec<u8>]) -> Outcome<Vec<Vec<u8>>> {
        match self.stored(view, object, names)? {
            Some(stored) => Ok(stored),
            None => self.by_numbers(view, object, names),
        }
    }

    /// Numbers a new member, whose link is in the view.
    pub(super) fn append(self, view: &mut View, object: Token, name: &[u8]) -> Outcome<()> {
        let [length, number] = self.counters(view, object)?;
        let (dkey, akey) = self.number_key(name);
        view.set(object, dkey, &akey, Some(Value::number(number)));
        self.set_entry(view, object, length, Some(name));
        if let Index::Links = self {
            let target = view.get(object, name, LINK)?.map(Value::Single);
            view.set(object, LINK_ORDER, &target_key(length), target);
        }
        self.set_counters(view, object, [length + 1, number + 1]);
        Ok(())
    }

    /// Takes one of the existing names, which are sorted, out of the index, or gives its place to another.
    pub(super) fn replace(
        self,
        view: &mut View,
        object: Token,
        names: &[Vec<u8>],
        old: &[u8],
        new: Option<&[u8]>,
    ) -> Outcome<()> {
        let [_, next_number] = self.counters(view, object)?;
        let stored = self.stored(view, object, names)?;
        let is_sound = stored.is_some();
        let mut order = stored.map_or_else(|| self.by_numbers(view, object, names), Ok)?;
        let at = order.iter().position(|name| name == old).ok_or_else(|| damaged("name"))?;
        order.splice(at..=at, new.map(<[u8]>::to_vec));
        let first = if is_sound { at } else { 0 };
        if let Index::Links = self {
            let targets = match is_sound {
                true => view.get_many(
                    object,
                    LINK_ORDER,
                    &(at + 1..names.len()).map(|at| target_key(at as u64)).collect::<Vec<_>>(),
                )?,
                false => order.iter().map(|name| view.get(object, name, LINK)).collect::<Outcome<_>>()?,
            };
            for (position, target) in (first as u64..).zip(targets.into_iter().chain([None])) {
                view.set(object, LINK_ORDER, &target_key(position), target.map(Value::Single));
            }
        }
        for position in first..names.len() {
            self.set_entry(view, object, position as u64, order.get(position).map(Vec::as_slice));
        }
        // As in a native file, the numbers begin anew once there are no members.
        self.set_counters(view, object, [order.len() as u64, if order.is_empty() { 0 } else { next_number }]);
        Ok(())
    }

    /// The index, if it is right.
    fn stored(self, view: &mut View, object: Token, names: &[Vec<u8>]) -> Outcome<Option<Vec<Vec<u8>>>> {
        let keys: Vec<Vec<u8>> = (0..names.len() as u64).map(|position| self.entry_key(position)).collect();
        let stored: Vec<Vec<u8>> = view.get_many(object, self.dkey(), &keys)?.into_iter().flatten().collect();
        let mut sorted: Vec<&Vec<u8>> = stored.iter().collect();
        sorted.sort_unstable();
        Ok(sorted.into_iter().eq(names).then_some(stored))
    }

    fn by_numbers(self, view: &mut View, object: Token, names: &[Vec<u8>]) -> Outcome<Vec<Vec<u8>>> {
        let numbered = names.iter().map(|name| Ok((self.number_of(view, object, name)?, name.clone())));
        let mut numbered: Vec<_> = numbered.collect::<Outcome<_>>()?;
        numbered.sort_unstable();
        Ok(numbered.into_iter().map(|(_, name)| name).collect())
    }

    /// The length, and the next creation number.
    fn counters(self, view: &mut View, object: Token) -> Outcome<[u64; 2]> {
        let values = view.get_many(object, self.dkey(), &self.counter_keys())?;
        let number = |at: usize| values[at].as_deref().map_or(Ok(0), decode_number);
        Ok([number(0)?, number(1)?])
    }

    fn set_counters(self, view: &mut View, object: Token, counters: [u64; 2]) {
        for (akey, number) in self.counter_keys().into_iter().zip(counters) {
            view.set(object, self.dkey(), akey, Some(Value::number(number)));
        }
    }

    fn set_entry(self, view: &mut View, object: Token, position: u64, name: Option<&[u8]>) {
        view.set(object, self.dkey(), &self.entry_key(position), name.map(|name| Value::Single(name.into())));
    }

    fn dkey(self) -> &'static [u8] {
        match self {
            Index::Links => LINK_ORDER,
            Index::Attributes => ATTRIBUTES,
        }
    }

    fn counter_keys(self) -> [&'static [u8]; 2] {
        match self {
            Index::Links => [b"Num Links", b"Max Link Creation Order"],
            Index::Attributes => [b"Num Attributes", b"Max Attribute Creation Order"],
        }
    }

    fn entry_key(self, position: u64) -> Vec<u8> {
        match self {
            Index::Links => position.to_le_bytes().into(),
            Index::Attributes => [&[0], position.to_le_bytes().as_slice()].concat(),
        }
    }

    /// The dkey and akey of a member's creation number.
    fn number_key(self, name: &[u8]) -> (&[u8], Vec<u8>) {
        match self {
            Index::Links => (name, LINK_ORDER.into()),
            Index::Attributes => (ATTRIBUTES, [b"C-", name].concat()),
        }
    }
}

fn target_key(position: u64) -> Vec<u8> {
    [position.to_le_bytes().as_slice(), &[0]].concat()
}
