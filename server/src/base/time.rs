//! The time of day, as the system database and management messages have it.

/// Seconds since 1970.
pub fn now_s() -> u64 {
    std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs())
}

/// Seconds since 1970 as `YYYY-MM-DDThh:mm:ss.000+00:00`, the form of times in management messages.
pub fn timestamp(seconds: u64) -> String {
    let time = chrono::DateTime::from_timestamp(seconds.try_into().unwrap_or(i64::MAX), 0).unwrap_or_default();
    time.to_rfc3339_opts(chrono::SecondsFormat::Millis, false)
}
