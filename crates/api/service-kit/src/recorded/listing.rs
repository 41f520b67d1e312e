//! `barque:ListRecordedSettings`.

use super::Setting;
use super::stored::Record;
use crate::{Action, Context, Kind, Page, Service, View, read};
use barque_aws_protocol::Error;
use barque_aws_protocol::shape::Operation;
use barque_context::Consistency;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
const PAGE_SIZE: i32 = 1000;

/// Returns the service that holds the records of all services and lists their recorded settings.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../../model/recorded.json"))
        .kind(Kind::of::<Record>(DESCRIPTORS))
        .action(ListRecordedSettings)
}

struct ListRecordedSettings;

impl Operation for ListRecordedSettings {
    const NAME: &'static str = "ListRecordedSettings";
    type Input = Value;
    type Output = Value;
}

impl Action<Self> for ListRecordedSettings {
    const FIELDS: &'static [&'static str] = &["nextToken"];
    const IS_AUDITED: bool = false;

    async fn run(&self, context: &Context, input: &Value) -> Result<Value, Error> {
        let page = Page::new("recorded settings", input["nextToken"].as_str(), PAGE_SIZE)?;
        let collect = |view: &View<'_>| {
            let sources = context.services.iter().flat_map(|service| &service.recorded_settings);
            sources.map(|source| source(view)).collect::<Result<Vec<_>, Error>>()
        };
        let settings = read(&context.master, Consistency::Linearizable, collect).await?;

        let entry = |Setting { kind, id, name, consequence }| {
            let position = format!("{kind} {id} {name}");
            (position, json!({"kind": kind, "id": id, "setting": name, "consequence": consequence}))
        };
        let sorted: BTreeMap<_, _> = settings.into_iter().flatten().map(entry).collect();
        let (settings, next_token) = page.fill(sorted.into_iter().map(Ok))?;

        let mut output = json!({"settings": settings});
        if let Some(token) = next_token {
            output["nextToken"] = token.into();
        }
        Ok(output)
    }
}
