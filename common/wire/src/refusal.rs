//! Typed refusals: a target has changed nothing, and tells the client which other way to take.
//!
//! A refusal travels as the cause of an error, since version 26. Its code is the one that release 0.3 sends and expects. Some share a
//! code, so a client never sends a request that an older engine could refuse for two reasons with the same one and different remedies.

use daos_common::{Cause, Der, Error};

/// Why a request was refused. The numbers are on the wire.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[repr(u8)]
pub enum Refusal {
    /// The request was for a head, which records that its file is in the body.
    Promoted = 1,
    /// The request was for a head that may have lost its record.
    Unrecorded = 2,
    /// The file has redundancy groups beyond the reach that the request allows.
    BeyondReach = 3,
    /// The file doesn't end where an append begins.
    NotAtEnd = 4,
    /// No further head fits beside the directory, so a new file needs another seed.
    DirectoryCrowded = 5,
    /// The heads of this seed have used up their part of the target, so the file has to be promoted.
    HeadsFull = 6,
    /// A column update can't create an array: all shards have to know of that.
    NewArray = 7,
}

impl Refusal {
    fn code(self) -> Der {
        match self {
            Refusal::Promoted | Refusal::Unrecorded | Refusal::BeyondReach => Der::TGT_RETRY,
            Refusal::NotAtEnd | Refusal::DirectoryCrowded | Refusal::HeadsFull => Der::UPDATE_AGAIN,
            Refusal::NewArray => Der::NEED_TX,
        }
    }

    /// Whether an error is this refusal. From an older engine only the code arrives.
    pub fn matches(self, error: &Error) -> bool {
        match error.known_cause() {
            _ if error.code() != self.code() => false,
            Some(cause) => cause == Cause::Refusal(self as u8),
            None => !matches!(self, Refusal::Unrecorded | Refusal::HeadsFull),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Error {
        let text = match refusal {
            Refusal::Promoted => "the file has moved out of its head",
            Refusal::Unrecorded => "the file's head has no record, and may have lost it",
            Refusal::BeyondReach => "the file has further redundancy groups",
            Refusal::NotAtEnd => "the file doesn't end where the append begins",
            Refusal::DirectoryCrowded | Refusal::HeadsFull => "the directory's targets hold enough of its files",
            Refusal::NewArray => "a column update can't create an array",
        };
        refusal.code().err(text).with_cause(Cause::Refusal(refusal as u8))
    }
}

#[cfg(test)]
mod tests {
    use super::Refusal::*;
    use super::*;
    use crate::{decode_error, encode_error};

    const ALL: [Refusal; 7] = [Promoted, Unrecorded, BeyondReach, NotAtEnd, DirectoryCrowded, HeadsFull, NewArray];

    fn matching(error: &Error) -> Vec<Refusal> {
        ALL.into_iter().filter(|refusal| refusal.matches(error)).collect()
    }

    /// Aim: each refusal arrives as itself, and a bare code as one of those that release 0.3 has.
    #[test]
    fn refusals_cross_the_wire() {
        for refusal in ALL {
            let sent = Error::from(refusal).at("rank 1");
            assert_eq!(matching(&decode_error(sent.code(), &encode_error(&sent)).unwrap()), [refusal]);
        }
        assert_eq!(matching(&Der::TGT_RETRY.into()), [Promoted, BeyondReach]);
        assert_eq!(matching(&Der::UPDATE_AGAIN.into()), [NotAtEnd, DirectoryCrowded]);
    }
}
