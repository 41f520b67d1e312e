//! Answers: tables for people, JSON for programs.

use crate::error::Error;
use barque_proto::DESCRIPTORS;
use clap::{Args, ValueEnum};
use comfy_table::{ContentArrangement, Table, presets};
use jiff::Timestamp;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use std::io::Write;

/// How to print.
#[derive(Debug, Clone, Copy, Args)]
pub struct Output {
    /// table or json
    #[arg(short = 'o', long = "output", value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Forms of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    Table,
    /// For programs: the gRPC message with its field names.
    Json,
}

impl Output {
    /// Whether a program reads it.
    #[must_use]
    pub fn is_json(self) -> bool {
        self.format == Format::Json
    }

    /// Prints a message as JSON, or what `people` makes of it.
    pub(crate) fn print<M: Message + prost::Name>(
        self,
        message: &M,
        people: impl FnOnce(&M) -> String,
    ) -> Result<(), Error> {
        let text = if self.is_json() { json(message)? } else { people(message) };
        print(&text)
    }
}

/// Prints a text as lines. A reader that has gone (`| head`) is no error.
pub(crate) fn print(text: &str) -> Result<(), Error> {
    match writeln!(std::io::stdout(), "{}", text.trim_end()) {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        written => Ok(written?),
    }
}

fn json<M: Message + prost::Name>(message: &M) -> Result<String, Error> {
    let broken =
        |error: &dyn std::fmt::Display| Error::Input(format!("cannot print the answer as JSON: {error}"));
    let pool = DescriptorPool::decode(DESCRIPTORS).map_err(|error| broken(&error))?;
    let name = M::full_name();
    let descriptor = pool.get_message_by_name(&name).ok_or_else(|| broken(&name))?;
    let dynamic = DynamicMessage::decode(descriptor, message.encode_to_vec().as_slice())
        .map_err(|error| broken(&error))?;
    let options = SerializeOptions::new()
        .stringify_64_bit_integers(false)
        .use_proto_field_name(true)
        .skip_default_fields(false);
    let mut text = Vec::new();
    let mut serializer = serde_json::Serializer::pretty(&mut text);
    dynamic.serialize_with_options(&mut serializer, &options).map_err(|error| broken(&error))?;
    String::from_utf8(text).map_err(|error| broken(&error))
}

/// A table without lines, as wide as its contents.
pub(crate) fn table(head: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_preset(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(head.iter().map(|cell| cell.to_uppercase()));
    for row in rows {
        table.add_row(row);
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>().join("\n")
}

/// Names and values, one a line.
pub(crate) fn facts(facts: &[(&str, String)]) -> String {
    let width = facts.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    facts.iter().map(|(name, value)| format!("{name:width$}  {value}\n")).collect()
}

/// How long ago, in the largest unit that says enough.
pub(crate) fn age(at_ms: u64) -> String {
    if at_ms == 0 {
        return "-".into();
    }
    span(now_ms().saturating_sub(at_ms))
}

/// How long until then, likewise; `-` for what is over.
pub(crate) fn left(until_ms: u64) -> String {
    until_ms.checked_sub(now_ms()).map_or_else(|| "-".into(), span)
}

fn now_ms() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default()
}

fn span(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

/// A point in time.
pub(crate) fn time(at_ms: u64) -> String {
    let at =
        i64::try_from(at_ms).ok().filter(|at| *at != 0).and_then(|at| Timestamp::from_millisecond(at).ok());
    at.map_or_else(|| "-".into(), |at| format!("{at:.3} ({} ago)", age(at_ms)))
}

/// The beginning of an id that people write.
pub(crate) fn short(id: &str) -> String {
    id.chars().take(8).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::control::v1::GetStatusResponse;

    #[test]
    fn json_has_the_names_and_numbers_of_the_message() {
        let status = GetStatusResponse { leader: "master-2".into(), term: 7, ..GetStatusResponse::default() };
        let value: serde_json::Value = serde_json::from_str(&json(&status).unwrap()).unwrap();
        assert_eq!(value["leader"], "master-2");
        assert_eq!(value["term"], 7);
        assert_eq!(value["masters"], serde_json::json!([]));
    }

    #[test]
    fn a_table_is_columns() {
        let text = table(&["name", "zone"], [vec!["a".into(), "us-east-1a".into()]]);
        assert_eq!(text, "NAME  ZONE\na     us-east-1a");
    }
}
