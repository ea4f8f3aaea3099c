//! A sign of life on a terminal while something takes long.

use indicatif::{HumanDuration, ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::IsTerminal;
use std::time::{Duration, Instant};

/// The time that some work has left, by its rate since it was first seen. It may have begun earlier, or been resumed.
#[derive(Debug, Default)]
pub struct Estimate {
    first: Option<(Instant, f64)>,
}

impl Estimate {
    /// Takes the part that is done, from 0 to 1. Gives ", about 3 minutes left", or nothing while there is no rate yet.
    pub fn time_left(&mut self, done: f64) -> String {
        self.at(Instant::now(), done).map(|left| format!(", about {} left", HumanDuration(left))).unwrap_or_default()
    }

    fn at(&mut self, now: Instant, done: f64) -> Option<Duration> {
        // It may have started over.
        self.first.take_if(|(_, first)| *first > done);
        let (began, first) = *self.first.get_or_insert((now, done));
        Duration::try_from_secs_f64((now - began).as_secs_f64() * (1.0 - done) / (done - first)).ok()
    }
}

/// Turns on standard error until it is dropped, if that is a terminal.
#[derive(Debug)]
pub struct Spinner(Option<ProgressBar>);

impl Spinner {
    /// Starts turning with a message; silent when `quiet` or when standard error isn't a terminal.
    pub fn start(message: impl Into<String>, quiet: bool) -> Spinner {
        if quiet || !std::io::stderr().is_terminal() {
            return Spinner(None);
        }
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg} {elapsed}") {
            bar.set_style(style);
        }
        bar.set_message(message.into());
        bar.enable_steady_tick(Duration::from_millis(120));
        Spinner(Some(bar))
    }
}

/// Shows how far something is, on standard error until it is dropped, if that is a terminal.
#[derive(Debug)]
pub struct Meter(Option<ProgressBar>);

impl Meter {
    /// Starts at nothing; silent when `quiet` or when standard error isn't a terminal.
    pub fn start(message: impl Into<String>, quiet: bool) -> Meter {
        Meter::with_template(message, quiet, "{spinner} {wide_msg} {prefix}, {bytes}, {bytes_per_sec}")
    }

    /// The same for what goes by objects.
    pub fn of_objects(message: impl Into<String>, quiet: bool) -> Meter {
        Meter::with_template(message, quiet, "{spinner} {wide_msg} {pos} objects, {per_sec}")
    }

    /// The same where their number is known, with the time that is left.
    pub fn of_total(message: impl Into<String>, quiet: bool) -> Meter {
        Meter::with_template(message, quiet, "{spinner} {wide_msg} {pos} of {len} objects, about {eta} left")
    }

    /// Shows how many objects are done, of about how many.
    pub fn show_part(&self, count: u64, total: u64) {
        if let Some(bar) = &self.0 {
            if bar.length() != Some(total.max(count)) {
                bar.set_length(total.max(count));
            }
            bar.set_position(count);
        }
    }

    fn with_template(message: impl Into<String>, quiet: bool, template: &str) -> Meter {
        if quiet || !std::io::stderr().is_terminal() {
            return Meter(None);
        }
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.set_message(message.into());
        Meter(Some(bar))
    }

    /// Shows how many objects are done.
    pub fn show_objects(&self, count: u64) {
        if let Some(bar) = &self.0 {
            bar.set_position(count);
            bar.tick();
        }
    }

    /// Whether anybody sees it.
    pub fn is_shown(&self) -> bool {
        self.0.is_some()
    }

    /// Shows what is done.
    pub fn show(&self, files: impl std::fmt::Display, bytes: u64) {
        if let Some(bar) = &self.0 {
            bar.set_prefix(files.to_string());
            bar.set_position(bytes);
            bar.tick();
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Spinner {
    fn drop(&mut self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the time left follows the rate that was seen, and is unknown without progress or after a new beginning.
    #[test]
    fn estimates() {
        let (mut estimate, start) = (Estimate::default(), Instant::now());
        let seen = [(0, 0.5), (5, 0.5), (10, 0.625), (11, 0.0), (12, 0.25), (13, 1.0)];
        let left = seen.map(|(second, done)| Some(estimate.at(start + Duration::from_secs(second), done)?.as_secs()));
        assert_eq!(left, [None, None, Some(30), None, Some(3), Some(0)]);
    }
}
