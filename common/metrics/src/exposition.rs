//! Metrics in Prometheus's text format, under upstream's names: `engine_` or `client_`, and the path without what distinguishes, which
//! becomes labels.
//!
//! | path | metric |
//! |---|---|
//! | `io/bytes_read_total/tgt_3` | `engine_io_bytes_read_total{rank="0",target="3"}` |
//! | `pool/<UUID>/tgt_3/scrubber/corruption` | `engine_pool_scrubber_corruption{pool="<UUID>",rank="0",target="3"}` |
//! | `nvme/<UUID>/temperature` | `engine_nvme_temperature{device="<UUID>",rank="0"}` |

use super::snapshot::{Snapshot, Value};
use daos_common::telemetry::kind;
use std::collections::BTreeMap;
use std::fmt::Write;

/// Metrics by name: all values of one stand together.
#[derive(Default)]
pub struct Exposition {
    families: BTreeMap<String, Family>,
}

struct Family {
    help: String,
    kind: &'static str,
    lines: Vec<String>,
}

impl Exposition {
    /// Adds the metrics of an engine or a client, with labels that all of them get.
    pub fn add(&mut self, snapshot: &Snapshot, whose: &'static str, common: &[(&'static str, String)]) {
        for value in snapshot.values() {
            self.add_value(&value, whose, common);
        }
    }

    fn add_value(&mut self, value: &Value, whose: &'static str, common: &[(&'static str, String)]) {
        let (mut name, mut labels) = name_and_labels(whose, &value.path);
        labels.extend(common.iter().cloned());
        let help = value.description.as_str();
        let Some(stats) = value.stats else {
            let kind = if value.kind & kind::COUNTER != 0 { "counter" } else { "gauge" };
            return self.add_line(&name, "", help, kind, &labels, value.value as f64);
        };
        if !value.buckets.is_empty() {
            let mut below = 0;
            for (max, count) in &value.buckets {
                below += count;
                let bound = if *max == u64::MAX { "+Inf".to_string() } else { max.to_string() };
                let labels = [labels.clone(), BTreeMap::from([("le", bound)])].into_iter().flatten().collect();
                self.add_line(&name, "_bucket", help, "histogram", &labels, below as f64);
            }
            self.add_line(&name, "_sum", help, "histogram", &labels, stats.sum as f64);
            // Values are counted while this is read: it must not be less than the buckets have.
            self.add_line(&name, "_count", help, "histogram", &labels, below as f64);
            // Upstream's dashboard asks for the mean under another name, which has a series for each size of request there.
            let operation = name.strip_prefix("engine_io_ops_").and_then(|rest| rest.strip_suffix("_latency"));
            let Some(operation) = operation else { return };
            name = format!("engine_io_latency_{operation}");
            labels.insert("size", "all".into());
        }
        self.add_line(&name, "", help, "gauge", &labels, value.value as f64);
        let samples = stats.samples as f64;
        let mean = if stats.samples == 0 { 0.0 } else { stats.sum as f64 / samples };
        let spread =
            if stats.samples < 2 { 0.0 } else { (stats.sum_of_squares - samples * mean * mean) / (samples - 1.0) };
        for (suffix, text, kind, value) in [
            ("min", "min value", "gauge", stats.min as f64),
            ("max", "max value", "gauge", stats.max as f64),
            ("mean", "mean", "gauge", mean),
            ("stddev", "std dev", "gauge", spread.max(0.0).sqrt()),
            ("sum", "sum", "counter", stats.sum as f64),
            ("sumsquares", "sum of squares", "counter", stats.sum_of_squares),
            ("samples", "samples", "counter", samples),
        ] {
            self.add_line(&format!("{name}_{suffix}"), "", &format!("{help} ({text})"), kind, &labels, value);
        }
    }

    fn add_line(
        &mut self,
        name: &str,
        suffix: &str,
        help: &str,
        kind: &'static str,
        labels: &BTreeMap<&'static str, String>,
        value: f64,
    ) {
        let family = self.families.entry(name.to_string());
        let family = family.or_insert_with(|| Family { help: escape(help), kind, lines: Vec::new() });
        let labels: Vec<String> = labels.iter().map(|(label, text)| format!("{label}=\"{}\"", escape(text))).collect();
        family.lines.push(format!("{name}{suffix}{{{}}} {value}", labels.join(",")));
    }

    /// The text.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        for (name, Family { help, kind, lines }) in &self.families {
            // Writing to a string can't fail.
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{}", lines.join("\n"));
        }
        text
    }
}

fn escape(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn name_and_labels<'a>(whose: &'a str, path: &'a str) -> (String, BTreeMap<&'static str, String>) {
    let (mut words, mut labels) = (vec![whose], BTreeMap::new());
    let mut parts = path.split('/').peekable();
    let named = match parts.peek() {
        Some(&"pool") => Some("pool"),
        Some(&"nvme") => Some("device"),
        Some(&"net") => Some("provider"),
        _ => None,
    };
    if let Some(label) = named {
        words.extend(parts.next());
        labels.insert(label, parts.next().unwrap_or_default().to_string());
    }
    for part in parts {
        let numbered = [("tgt_", "target"), ("xs_", "xstream"), ("ctx_", "context")];
        match numbered.iter().find_map(|(start, label)| Some((*label, part.strip_prefix(start)?))) {
            Some((label, number)) => _ = labels.insert(label, number.to_string()),
            None => words.push(part),
        }
    }
    let legal = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' };
    (words.join("_").chars().map(legal).collect(), labels)
}

#[cfg(test)]
mod tests {
    use super::super::snapshot::tests::sample;
    use super::*;

    /// Aim: names and labels are upstream's, and a distribution is cumulative.
    #[test]
    fn text_format() {
        let mut exposition = Exposition::default();
        exposition.add(&Snapshot::new(sample()).unwrap(), "engine", &[("rank", "4".into())]);
        let text = exposition.to_text();
        for line in [
            "# TYPE engine_io histogram",
            "engine_io_bucket{le=\"15\",rank=\"4\",target=\"1\"} 1",
            "engine_io_bucket{le=\"+Inf\",rank=\"4\",target=\"1\"} 3",
            "engine_io_sum{rank=\"4\",target=\"1\"} 30",
            "engine_io_count{rank=\"4\",target=\"1\"} 3",
        ] {
            assert!(text.lines().any(|other| other == line), "{line}: {text}");
        }
        let (name, labels) = name_and_labels("engine", "pool/ab-cd/tgt_3/scrubber/Last-csum");
        assert_eq!(
            (name.as_str(), labels["pool"].as_str(), labels["target"].as_str()),
            ("engine_pool_scrubber_last_csum", "ab-cd", "3")
        );
    }
}
