//! Test support: ties each version of a stored format to its recorded layout and its fixtures.
//!
//! The crate that owns a format calls [`Format::check`] in a unit test. That compares the format with the file
//! `compat-tests/released/formats/NAME-VERSION.txt`, whose first line names the release whose stored systems contain that version.
//! For a format made of serde types the other lines are their fields and variants, in order. So the test fails when
//!
//! - a stored type changes and the version stays;
//! - the version changes and no fixtures of it were added.
//!
//! A missing migration is then found by the system test that opens all stored systems. For formats that are laid out by hand (VOS,
//! blobs, WAL, DFS), that test is also what finds a change without a new version.
//!
//! Only tests depend on this crate.

use serde::Deserialize;
use serde_reflection::{ContainerFormat, Named, Registry, Tracer, TracerConfig, VariantFormat};
use std::path::{Path, PathBuf};

type Shape = serde_reflection::Format;

/// Set by `make fixtures` to the name of the release: files of new versions are written. None is ever overwritten.
const RECORD: &str = "DAOS_RECORD_FORMATS";

/// One version of a stored format.
pub struct Format {
    /// `NAME-VERSION`.
    name: String,
    tracer: Tracer,
    records: Vec<(&'static str, Shape)>,
}

impl Format {
    /// A format without serde types so far.
    pub fn new(name: &str, version: impl Into<u64>) -> Format {
        // A UUID takes exactly 16 bytes, and all other byte strings take any length.
        let config = TracerConfig::default().default_borrowed_bytes_value(&[0; 16]);
        Format { name: format!("{name}-{}", version.into()), tracer: Tracer::new(config), records: Vec::new() }
    }

    /// Adds a type that is stored.
    #[must_use]
    pub fn record<T: Deserialize<'static>>(mut self, label: &'static str) -> Format {
        let shape = self.trace::<T>();
        self.records.push((label, shape));
        self
    }

    /// Names an enum inside of a stored type; its variants are only found that way. Inner ones come first.
    #[must_use]
    pub fn variants<T: Deserialize<'static>>(mut self) -> Format {
        self.trace::<T>();
        self
    }

    fn trace<T: Deserialize<'static>>(&mut self) -> Shape {
        let traced = self.tracer.trace_simple_type::<T>();
        traced.unwrap_or_else(|error| panic!("{}: {error}", std::any::type_name::<T>())).0
    }

    /// Compares the format with its file.
    ///
    /// # Panics
    /// When they differ, or the file or its fixtures are missing; the message says what to do.
    pub fn check(self) {
        let path = released().join("formats").join(format!("{}.txt", self.name));
        let (name, layout) = (self.name.clone(), self.layout());
        if let (Ok(release), false) = (std::env::var(RECORD), path.exists()) {
            let text: String = layout.iter().map(|line| format!("{line}\n")).collect();
            std::fs::write(&path, format!("fixtures: {release}\n{text}")).expect("the file is writable");
        }
        let Ok(text) = std::fs::read_to_string(&path) else {
            panic!("format {name} has no fixtures: write its migration, then run `make fixtures NAME=...`");
        };
        let mut recorded = text.lines();
        let release = recorded.next().and_then(|line| line.strip_prefix("fixtures: ")).expect("a first line");
        assert!(released().join("systems").join(release).is_dir(), "the stored systems of {release} are gone");
        let recorded: Vec<&str> = recorded.collect();
        let line = |at: usize| (recorded.get(at).copied(), layout.get(at).map(String::as_str));
        if let Some((was, is)) = (0..recorded.len().max(layout.len())).map(line).find(|(was, is)| was != is) {
            panic!(
                "format {name} has changed without a new version\n  stored: {}\n  now:    {}\n\
                 Raise the version, write the migration, then run `make fixtures NAME=...`",
                was.unwrap_or("(nothing more)"),
                is.unwrap_or("(nothing more)")
            );
        }
    }

    /// A line for each leaf of each record. Names of types are left out: they aren't stored.
    fn layout(self) -> Vec<String> {
        let registry = self.tracer.registry().expect("every enum in a record is named with `variants`");
        let mut layout = Layout { registry: &registry, lines: Vec::new() };
        for (label, shape) in &self.records {
            layout.shape(label, shape);
        }
        layout.lines
    }
}

fn released() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../released")
}

struct Layout<'a> {
    registry: &'a Registry,
    lines: Vec<String>,
}

impl Layout<'_> {
    fn shape(&mut self, path: &str, shape: &Shape) {
        match shape {
            Shape::TypeName(name) => self.container(path, &self.registry[name]),
            Shape::Option(inner) => self.shape(&format!("{path}?"), inner),
            Shape::Seq(inner) => self.shape(&format!("{path}[]"), inner),
            Shape::TupleArray { content, size } => self.shape(&format!("{path}[{size}]"), content),
            Shape::Map { key, value } => {
                self.shape(&format!("{path}{{key}}"), key);
                self.shape(&format!("{path}{{value}}"), value);
            }
            Shape::Tuple(shapes) => self.tuple(path, shapes),
            leaf => self.lines.push(format!("{path}: {leaf:?}")),
        }
    }

    fn container(&mut self, path: &str, container: &ContainerFormat) {
        match container {
            ContainerFormat::UnitStruct => self.shape(path, &Shape::Unit),
            ContainerFormat::NewTypeStruct(inner) => self.shape(path, inner),
            ContainerFormat::TupleStruct(shapes) => self.tuple(path, shapes),
            ContainerFormat::Struct(fields) => self.fields(path, fields),
            ContainerFormat::Enum(variants) => {
                for (index, variant) in variants {
                    self.variant(&format!("{path}<{index} {}>", variant.name), &variant.value);
                }
            }
        }
    }

    fn variant(&mut self, path: &str, variant: &VariantFormat) {
        match variant {
            VariantFormat::NewType(inner) => self.shape(path, inner),
            VariantFormat::Tuple(shapes) => self.tuple(path, shapes),
            VariantFormat::Struct(fields) => self.fields(path, fields),
            VariantFormat::Unit | VariantFormat::Variable(_) => self.shape(path, &Shape::Unit),
        }
    }

    fn tuple(&mut self, path: &str, shapes: &[Shape]) {
        for (index, shape) in shapes.iter().enumerate() {
            self.shape(&format!("{path}.{index}"), shape);
        }
    }

    fn fields(&mut self, path: &str, fields: &[Named<Shape>]) {
        if fields.is_empty() {
            self.shape(path, &Shape::Unit);
        }
        for field in fields {
            self.shape(&format!("{path}.{}", field.name), &field.value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize)]
    #[allow(dead_code)]
    struct Outer {
        first: u32,
        second: Vec<Option<Inner>>,
    }

    #[derive(Deserialize)]
    #[allow(dead_code)]
    enum Inner {
        Empty,
        Pair(u8, String),
    }

    /// Aim: the layout has every field and variant with its position and type.
    #[test]
    fn layouts_list_all_leaves() {
        let layout = Format::new("test", 1u8).variants::<Inner>().record::<Outer>("outer").layout();
        let lines = ["first: U32", "second[]?<0 Empty>: Unit", "second[]?<1 Pair>.0: U8", "second[]?<1 Pair>.1: Str"];
        assert_eq!(layout, lines.map(|line| format!("outer.{line}")));
    }

    /// Aim: a known version with another layout fails.
    #[test]
    #[should_panic(expected = "format pool-record-1 has changed without a new version")]
    fn a_changed_layout_fails() {
        Format::new("pool-record", 1u8).record::<u64>("rank.json").check();
    }
}
