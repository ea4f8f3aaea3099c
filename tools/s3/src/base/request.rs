//! Query parameters, header values and host names of a request, as text.

use http::{HeaderMap, HeaderValue, Uri};
use s3s::{S3Result, s3_error};
use std::borrow::Cow;

/// The decoded parameters of a query.
pub fn parameters(uri: &Uri) -> impl Iterator<Item = (String, String)> {
    let decode = |text: &str| {
        let text = text.replace('+', " ");
        String::from_utf8_lossy(&urlencoding::decode_binary(text.as_bytes())).into_owned()
    };
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(move |pair| pair.split_once('=').map_or((decode(pair), String::new()), |(k, v)| (decode(k), decode(v))))
}

/// The value of a query parameter.
pub fn parameter(uri: &Uri, name: &str) -> Option<String> {
    parameters(uri).find(|(found, _)| found == name).map(|(_, value)| value)
}

/// Parameters as a query, encoded and sorted as Signature V4 has them.
pub fn canonical_query(parameters: impl Iterator<Item = (String, String)>) -> String {
    let encode = |text: String| urlencoding::encode(&text).into_owned();
    let mut pairs: Vec<_> = parameters.map(|(name, value)| [encode(name), encode(value)]).collect();
    pairs.sort_by(|one, other| one[0].cmp(&other[0]));
    pairs.iter().map(|pair| pair.join("=")).collect::<Vec<_>>().join("&")
}

/// The value of a header: UTF-8, or else Latin-1, in which Node.js sends what it has signed as UTF-8.
pub fn text(value: &HeaderValue) -> Cow<'_, str> {
    let bytes = value.as_bytes();
    str::from_utf8(bytes).map_or_else(|_| bytes.iter().copied().map(char::from).collect(), Cow::Borrowed)
}

/// Text as the value of a header, in UTF-8.
///
/// # Errors
/// InvalidArgument: it has control characters.
pub fn header_value(text: &str) -> S3Result<HeaderValue> {
    // From a string, `http` takes only ASCII.
    HeaderValue::from_bytes(text.as_bytes())
        .map_err(|_| s3_error!(InvalidArgument, "{text:?} can't be the value of a header."))
}

/// All values of a header, as one list.
pub fn joined(headers: &HeaderMap, name: &str) -> Option<String> {
    headers.contains_key(name).then(|| headers.get_all(name).iter().map(text).collect::<Vec<_>>().join(","))
}

/// The bucket that a `Host` header names, if it is below `domain`.
pub fn bucket_of_host(host: &str, domain: &str) -> Option<String> {
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name).to_ascii_lowercase();
    Some(name.strip_suffix(domain)?.strip_suffix('.')?.to_owned())
}
