//! Builds nodes from the events of the YAML parser, and resolves anchors and merge keys.

use super::{Node, Tag, Value};
use crate::diagnostic::{Location, Report, Severity};
use serde_saphyr::granit_parser::{self, Event, Parser, StrInput};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum nesting, including that which aliases add.
const DEPTH_MAX: usize = 32;
/// Maximum size of the copies that anchors and aliases make.
const COPIED_BYTES_MAX: usize = 32 << 20;

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("invalid YAML: {0}")]
    Syntax(String),
    #[error("the document is nested too deeply, or its aliases expand to too much data")]
    TooLarge,
    #[error("a key must be a string")]
    Key,
    #[error("the key {0} is defined twice")]
    Duplicate(String),
    #[error("`<<` must refer to a mapping or a list of mappings")]
    Merge,
    #[error("an alias refers to a value that contains it")]
    Cycle,
}

struct Builder<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The location of the last event.
    location: Location,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
}

/// Returns the documents of a file.
pub(super) fn parse(text: &str, file: &Location, report: &mut Report) -> Option<Vec<Node>> {
    let parser = Parser::new_from_str(text.trim_start_matches('\u{feff}'));
    let mut builder = Builder { parser, location: file.clone(), anchors: BTreeMap::new(), copied_bytes: 0 };
    let documents = builder.sequence(0);
    documents.map_err(|error| report.add(Severity::Error, &builder.location, "", error.to_string())).ok()
}

impl Builder<'_> {
    fn sequence(&mut self, depth: usize) -> Result<Vec<Node>, Error> {
        std::iter::from_fn(|| self.node(depth).transpose()).collect()
    }

    /// Returns the next node, or `None` at the end of the enclosing collection.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, Error> {
        if depth > DEPTH_MAX {
            return Err(Error::TooLarge);
        }
        while let Some(result) = self.parser.next_event() {
            let (event, span) = result.map_err(|error| {
                self.location.line = error.marker().line();
                Error::Syntax(error.info())
            })?;
            self.location.line = span.start.line();
            let location = self.location.clone();
            let tag = event.tag().and_then(merge_tag);
            let value = if let Some(anchor) = event.alias_id() {
                let node = self.anchors.get(&anchor).ok_or(Error::Cycle)?.clone();
                return self.charge(&node, depth).map(|()| Some(node));
            } else if let Some((text, style)) = event.scalar() {
                let is_null = style.is_plain() && matches!(text, "" | "~" | "null" | "Null" | "NULL");
                if is_null { Value::Null } else { Value::Scalar(text.to_owned()) }
            } else if matches!(event, Event::SequenceStart { .. }) {
                Value::List(self.sequence(depth + 1)?)
            } else if matches!(event, Event::MappingStart { .. }) {
                Value::Map(self.mapping(depth + 1)?)
            } else if matches!(
                event,
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. }
            ) {
                break;
            } else {
                continue;
            };
            let node = Node { value, location, key: String::new(), tag };
            if let Some(anchor) = event.anchor_id() {
                self.charge(&node, depth)?;
                self.anchors.insert(anchor, node.clone());
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    fn mapping(&mut self, depth: usize) -> Result<Vec<(String, Node)>, Error> {
        let mut entries = Vec::new();
        let mut inherited = Vec::new();
        let mut names = BTreeSet::new();
        while let Some(key) = self.node(depth)? {
            let name = key.as_str().ok_or(Error::Key)?.to_owned();
            if name != "<<" && !names.insert(name.clone()) {
                return Err(Error::Duplicate(name));
            }
            let child = self.node(depth)?.ok_or(Error::Key)?;
            if name != "<<" {
                entries.push((name, Node { location: key.location, ..child }));
                continue;
            }
            for parent in if let Value::List(items) = child.value { items } else { vec![child] } {
                let Value::Map(entries) = parent.value else { return Err(Error::Merge) };
                inherited.extend(entries);
            }
        }
        entries.extend(inherited.into_iter().filter(|(name, _)| names.insert(name.clone())));
        Ok(entries)
    }

    /// Counts a copy of `node` against the limits.
    fn charge(&mut self, node: &Node, depth: usize) -> Result<(), Error> {
        self.copied_bytes += size_of::<Node>() + node.as_str().map_or(0, str::len);
        if self.copied_bytes > COPIED_BYTES_MAX || depth > DEPTH_MAX {
            return Err(Error::TooLarge);
        }
        if let Value::List(items) = &node.value {
            items.iter().try_for_each(|item| self.charge(item, depth + 1))?;
        }
        node.entries().iter().try_for_each(|(name, child)| {
            self.copied_bytes += name.len();
            self.charge(child, depth + 1)
        })
    }
}

fn merge_tag(tag: &granit_parser::Tag) -> Option<Tag> {
    match tag.suffix() {
        "reset" => Some(Tag::Reset),
        "override" => Some(Tag::Override),
        _ => None,
    }
}
