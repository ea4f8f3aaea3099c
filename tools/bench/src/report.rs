//! The figures with their limits and what is to be reached, as a table and as JSON.

use crate::interleave::Series;
use daos_common::{Der, Error, Result};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::Path;

/// What a figure is to reach.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// So many times the limit, or less.
    RatioAtMost(f64),
    /// So many times the limit, or more.
    RatioAtLeast(f64),
    /// So much, in the figure's unit, or less.
    AtMost(f64),
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Goal::RatioAtMost(ratio) => write!(f, "at most {ratio} times"),
            Goal::RatioAtLeast(ratio) => write!(f, "at least {ratio} times"),
            Goal::AtMost(value) => write!(f, "at most {value}"),
        }
    }
}

/// What a figure is held against.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Limit {
    name: String,
    value: f64,
    /// The figure over this: the median of the rounds' ratios.
    ratio: f64,
}

/// One figure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    part: String,
    name: String,
    value: f64,
    unit: String,
    limit: Option<Limit>,
    to_reach: Option<Goal>,
    reached: Option<bool>,
}

impl Row {
    /// A figure alone.
    pub fn new(name: impl Into<String>, series: &Series, unit: &str) -> Row {
        Row {
            part: String::new(),
            name: name.into(),
            value: series.median(),
            unit: unit.to_owned(),
            limit: None,
            to_reach: None,
            reached: None,
        }
    }

    /// A figure beside its limit, in the same unit.
    pub fn beside(name: impl Into<String>, series: &Series, unit: &str, limit_name: &str, limit: &Series) -> Row {
        let limit = Limit { name: limit_name.to_owned(), value: limit.median(), ratio: series.ratio_to(limit) };
        Row { limit: Some(limit), ..Row::new(name, series, unit) }
    }

    /// The figure is to reach this.
    pub fn reaching(mut self, goal: Goal) -> Row {
        let ratio = self.limit.as_ref().map_or(f64::NAN, |limit| limit.ratio);
        self.to_reach = Some(goal);
        self.reached = Some(match goal {
            Goal::RatioAtMost(most) => ratio <= most,
            Goal::RatioAtLeast(least) => ratio >= least,
            Goal::AtMost(most) => self.value <= most,
        });
        self
    }

    fn cells(&self) -> [String; 7] {
        let limit = self.limit.as_ref();
        [
            self.name.clone(),
            format!("{} {}", number(self.value), self.unit),
            limit.map_or_else(String::new, |limit| format!("{} {}", number(limit.value), self.unit)),
            limit.map_or_else(String::new, |limit| limit.name.clone()),
            limit.map_or_else(String::new, |limit| format!("{:.2}", limit.ratio)),
            self.to_reach.map_or_else(String::new, |goal| goal.to_string()),
            self.reached.map_or_else(String::new, |reached| if reached { "yes" } else { "no" }.to_owned()),
        ]
    }
}

/// Three digits that count, thousands with commas.
fn number(value: f64) -> String {
    if value.abs() < 1000.0 {
        let digits = if value.abs() >= 100.0 { 0 } else { 1 + usize::from(value.abs() < 10.0) };
        return format!("{value:.digits$}");
    }
    let whole = format!("{value:.0}");
    let comma = |at: usize| if at > 0 && (whole.len() - at).is_multiple_of(3) { "," } else { "" };
    whole.chars().enumerate().map(|(at, digit)| format!("{}{digit}", comma(at))).collect()
}

/// All figures, by the parts that they were taken in.
#[derive(Default)]
pub struct Report {
    rows: Vec<Row>,
}

const TITLES: [&str; 7] = ["measurement", "value", "limit or peer", "which is", "ratio", "to reach", "reached"];
/// The manual's table leaves out the goals.
const MANUAL_COLUMNS: usize = 5;

impl Report {
    /// What the file holds; nothing when there is none.
    ///
    /// # Errors
    /// The file can't be read, or is something else.
    pub fn read(path: &Path) -> Result<Report> {
        match std::fs::read(path) {
            Ok(text) => {
                let rows = serde_json::from_slice(&text)
                    .map_err(|error| Der::INVAL.err(format!("{}: {error}", path.display())))?;
                Ok(Report { rows })
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Report::default()),
            Err(error) => Err(Error::from(error).at(path.display())),
        }
    }

    /// Puts the figures of a part in the place of its earlier ones.
    ///
    /// # Errors
    /// `MISC`: one is no number.
    pub fn put(&mut self, part: &str, rows: Vec<Row>) -> Result<()> {
        let sound = |row: &Row| row.value.is_finite() && row.limit.as_ref().is_none_or(|limit| limit.ratio.is_finite());
        if let Some(row) = rows.iter().find(|row| !sound(row)) {
            return Err(Der::MISC.err(format!("{}: no figure came of it", row.name)));
        }
        self.rows.retain(|row| row.part != part);
        self.rows.extend(rows.into_iter().map(|row| Row { part: part.to_owned(), ..row }));
        Ok(())
    }

    /// Whether the part has been measured.
    pub fn has(&self, part: &str) -> bool {
        self.rows.iter().any(|row| row.part == part)
    }

    /// Sets parts in this order.
    pub fn sort(&mut self, parts: &[&str]) {
        self.rows.sort_by_key(|row| parts.iter().position(|part| *part == row.part));
    }

    /// The table, for people to read, or for Markdown.
    pub fn table(&self, markdown: bool) -> String {
        let mut lines = vec![TITLES.map(str::to_owned)];
        lines.extend(self.rows.iter().map(Row::cells));
        if markdown {
            lines.insert(1, ["---", "--:", "--:", "---", "--:", "---", "---"].map(str::to_owned));
            return lines.iter().map(|cells| format!("| {} |\n", cells[..MANUAL_COLUMNS].join(" | "))).collect();
        }
        let width = |column: usize| lines.iter().map(|cells| cells[column].chars().count()).max().unwrap_or(0);
        let widths: [usize; 7] = std::array::from_fn(width);
        let line = |cells: &[String; 7]| {
            let cell = |(column, cell): (usize, &String)| match column {
                1 | 2 | 4 => format!("{cell:>width$}", width = widths[column]),
                _ => format!("{cell:<width$}", width = widths[column]),
            };
            format!("{}\n", cells.iter().enumerate().map(cell).collect::<Vec<_>>().join("  ").trim_end())
        };
        lines.iter().map(line).collect()
    }

    /// Writes the JSON list.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_vec_pretty(&self.rows).map_err(|error| Der::MISC.err(error.to_string()))?;
        let written = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| std::fs::write(path, text));
        written.map_err(|error| Error::from(error).at(path.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a part's new figures replace the old ones, survive the file, and what is no figure is refused.
    #[test]
    fn figures_survive_and_are_replaced() {
        let path = tempfile::tempdir().unwrap().keep().join("results.json");
        let row = |value| {
            Row::beside("rate", &Series::known(value), "op/s", "messages", &Series::known(2000.0))
                .reaching(Goal::RatioAtLeast(0.6))
        };
        let mut report = Report::read(&path).unwrap();
        report.put("objects", vec![row(1000.0)]).unwrap();
        report.put("objects", vec![row(1_234_567.0)]).unwrap();
        report.put("objects", vec![row(f64::NAN)]).unwrap_err();
        report.write(&path).unwrap();
        let read = Report::read(&path).unwrap();
        std::fs::remove_dir_all(path.parent().unwrap()).unwrap();
        assert!(read.has("objects") && !read.has("files"));
        let last = "| rate | 1,234,567 op/s | 2,000 op/s | messages | 617.28 |\n";
        assert_eq!(read.table(true).split_inclusive('\n').nth(2), Some(last));
    }

    /// Aim: numbers are read at a glance.
    #[test]
    fn numbers() {
        let texts = [0.123, 12.34, 123.4, 1000.0, 45_678.9].map(number);
        assert_eq!(texts, ["0.12", "12.3", "123", "1,000", "45,679"]);
    }
}
