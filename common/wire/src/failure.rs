//! The body of a failed reply.

use crate::body::{decode, encode};
use daos_common::error::QUOTA_EXCEEDED;
use daos_common::{Cause, Der, Error};
use serde::{Deserialize, Serialize};

/// The first version that sends causes.
const CAUSES_SINCE: u8 = 22;

/// Body of a failed reply.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ErrorBody {
    /// The message for people; the code is the header's status.
    pub message: String,
    /// [`Cause::number`]; 0: none. Since version 22.
    pub cause: i32,
}

/// The body that tells of an error.
pub fn encode_error(error: &Error) -> Vec<u8> {
    let body = ErrorBody { message: error.message().to_owned(), cause: error.known_cause().map_or(0, Cause::number) };
    // An error without its text is still an error.
    encode(&body).unwrap_or_default()
}

/// The error that a body tells of; `None` if it is malformed.
pub fn decode_error(code: Der, body: &[u8]) -> Option<Error> {
    let ErrorBody { message, cause } = decode(body).ok()?;
    let cause = match *body.first()? < CAUSES_SINCE {
        true => (code == Der::NOSPACE && message.contains(QUOTA_EXCEEDED)).then_some(Cause::QuotaExceeded),
        false => Cause::from_number(cause),
    };
    Some(code.err(message).with_cause(cause))
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::stored::decode_as;

    /// Aim: an exceeded quota is recognised between this version and version 21, both ways; only of that one is the text believed.
    #[test]
    fn causes_cross_versions() {
        let quota = Error::quota_exceeded("container c").at("rank 1");
        for error in [&quota, &Der::NOSPACE.err(QUOTA_EXCEEDED)] {
            assert_eq!(decode_error(error.code(), &encode_error(error)).as_ref(), Some(error));
        }
        let heard_by_older: String = decode_as::<_, ()>(21, &encode_error(&quota)).unwrap();
        assert!(heard_by_older.contains(QUOTA_EXCEEDED));
        let sent_by_older = postcard::to_vec(&(21u8, heard_by_older)).unwrap();
        assert_eq!(decode_error(Der::NOSPACE, &sent_by_older), Some(quota));
        assert_eq!(decode_error(Der::NOSPACE, &[]), None);
    }
}
