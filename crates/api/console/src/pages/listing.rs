//! Tables and facts that are declared as columns of an AWS operation's JSON output.

use futures::future::join_all;
use serde_json::Value;

use super::link;
use super::widget::{Search, chips, page_of};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Facts, Html, Notice, Table, Tone, format};
use crate::url::Url;

/// A listing reads API pages until it has this many items or has made this many calls, and links to the rest.
const BATCH_ITEMS: usize = 1000;
const BATCH_CALLS: usize = 20;
/// The page size of listings that need one call per row.
const DESCRIBED_ROWS: usize = 25;

/// Access to the members of a JSON document by JSON Pointer. An absent member yields the default value.
pub(super) trait Document {
    fn text(&self, pointer: &str) -> &str;
    fn number(&self, pointer: &str) -> u64;
    fn items(&self, pointer: &str) -> &[Value];
}

impl Document for Value {
    fn text(&self, pointer: &str) -> &str {
        self.pointer(pointer).and_then(Self::as_str).unwrap_or_default()
    }

    fn number(&self, pointer: &str) -> u64 {
        self.pointer(pointer).and_then(Self::as_f64).unwrap_or_default() as u64
    }

    fn items(&self, pointer: &str) -> &[Value] {
        self.pointer(pointer).and_then(Self::as_array).map_or(&[], Vec::as_slice)
    }
}

/// How to show a member, which a JSON Pointer selects.
#[derive(Clone, Copy)]
pub(super) enum Cell {
    /// A string, a number, a boolean or a list of these.
    Text(&'static str),
    Code(&'static str),
    Status(&'static str),
    /// Seconds since the Unix epoch.
    Time(&'static str),
    Bytes(&'static str),
    Chips(&'static str),
    /// An ARN without its partition, service, region and account.
    Resource(&'static str),
    Role(&'static str),
    /// A name that links to `/ui/SEGMENT/NAME`, as `(SEGMENT, pointer)`.
    Link(&'static str, &'static str),
    Custom(fn(&Value) -> Html),
}

/// The name of a column, as for [`Table::new`], and its content.
pub(super) type Column = (&'static str, Cell);

fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(flag) => if *flag { "Yes" } else { "No" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}

impl Cell {
    pub(super) fn render(self, item: &Value) -> Html {
        let show = |pointer: &str, render: &dyn Fn(&Value) -> Html| {
            Html::from(item.pointer(pointer).filter(|value| !value.is_null() && *value != "").map(render))
        };
        match self {
            Self::Text(pointer) => show(pointer, &|value| plain(value).into()),
            Self::Code(pointer) => show(pointer, &|value| Html::code(plain(value))),
            Self::Status(pointer) => show(pointer, &|value| Badge::status(value.text("")).into()),
            Self::Time(pointer) => show(pointer, &|value| Html::time(value.number("").saturating_mul(1000))),
            Self::Bytes(pointer) => show(pointer, &|value| format::bytes(value.number("")).into()),
            Self::Chips(pointer) => chips(item.items(pointer).iter().map(plain)),
            Self::Resource(pointer) => link::resource_of(item.text(pointer)).into(),
            Self::Role(pointer) => link::role(item.text(pointer)),
            Self::Link(segment, pointer) => {
                Html::link(&Url::new([segment, item.text(pointer)]), item.text(pointer))
            }
            Self::Custom(render) => render(item),
        }
    }
}

pub(super) fn facts(item: &Value, facts: &[Column]) -> Facts {
    facts.iter().fold(Facts::default(), |facts, (name, cell)| facts.fact(*name, cell.render(item)))
}

/// The call that completes an item of a list that has only names or summaries.
#[derive(Clone, Copy)]
pub(super) struct Describe {
    pub(super) action: &'static str,
    /// Returns the input for the list's input and an item.
    pub(super) input: fn(&Value, &Value) -> Value,
}

/// A table of the items that a paginated operation returns.
#[derive(Clone, Copy)]
pub(super) struct Listing {
    /// The plural noun for the items, in lower case.
    pub(super) noun: &'static str,
    pub(super) action: &'static str,
    /// The JSON Pointer of the items in the output.
    pub(super) items: &'static str,
    /// The names of the pagination token in the input and in the output.
    pub(super) tokens: (&'static str, &'static str),
    pub(super) columns: &'static [Column],
    /// With this, columns see `{"item": ITEM, "detail": OUTPUT}`, and only the first column is searched.
    pub(super) describe: Option<Describe>,
    /// Sorts the items by ascending key. The API's order is kept otherwise.
    pub(super) rank: Option<fn(&Value) -> i64>,
    /// The command that the empty state suggests; may be empty.
    pub(super) hint: &'static str,
    /// The prefix of the table's query parameters, which must be unique on a page.
    pub(super) prefix: &'static str,
    pub(super) page_rows: usize,
    pub(super) is_searchable: bool,
}

/// The items that one request reads, and the token of the rest.
pub(super) struct Batch {
    pub(super) items: Vec<Value>,
    next: String,
}

impl Listing {
    /// The defaults of the main table of a page.
    pub(super) const MAIN: Self = Self {
        noun: "",
        action: "",
        items: "",
        tokens: ("NextToken", "NextToken"),
        columns: &[],
        describe: None,
        rank: None,
        hint: "",
        prefix: "",
        page_rows: 50,
        is_searchable: true,
    };
    /// The defaults of a table among others.
    pub(super) const SECTION: Self = Self { page_rows: 10, is_searchable: false, ..Self::MAIN };

    fn parameter(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    pub(super) async fn fetch(&self, context: &Context, input: &Value) -> Result<Batch, ApiError> {
        let mut batch = Batch { items: Vec::new(), next: context.query(&self.parameter("batch")).to_owned() };
        for _ in 0..BATCH_CALLS {
            let mut input = input.clone();
            if !batch.next.is_empty() {
                input[self.tokens.0] = batch.next.into();
            }
            let mut output = context.api.invoke(self.action, input).await?;
            batch.next = output[self.tokens.1].text("").to_owned();
            if let Some(items) = output.pointer_mut(self.items).and_then(Value::as_array_mut) {
                batch.items.append(items);
            }
            if batch.next.is_empty() || batch.items.len() >= BATCH_ITEMS {
                break;
            }
        }
        if let Some(rank) = self.rank {
            batch.items.sort_by_cached_key(rank);
        }
        Ok(batch)
    }

    /// Returns the table, or the error in its place.
    pub(super) async fn show(&self, context: &Context, input: Value) -> Html {
        match self.fetch(context, &input).await {
            Ok(batch) => self.render(context, &input, batch).await,
            Err(error) => error.into(),
        }
    }

    pub(super) async fn render(&self, context: &Context, input: &Value, batch: Batch) -> Html {
        let names: Vec<_> = self.columns.iter().map(|(name, _)| *name).collect();
        let hint = (!self.hint.is_empty()).then(|| Html::command(self.hint));
        let table =
            Table::new(&context.url, &names).prefix(self.prefix).empty(format!("No {}", self.noun), hint);
        let placeholder = format!("Filter {}", self.noun);
        let notice = self.batch_notice(context, &batch);
        let row = |item: &Value| self.columns.iter().map(|(_, cell)| cell.render(item)).collect::<Vec<_>>();
        let Some(describe) = self.describe else {
            let table = if self.is_searchable { table.searchable(&placeholder) } else { table };
            return Html::from(table.page_rows(self.page_rows).rows(batch.items.iter().map(row))).and(notice);
        };
        let search = Search::new(context.query(&self.parameter("q")));
        let mut items: Vec<Value> =
            batch.items.into_iter().map(|item| serde_json::json!({"item": item})).collect();
        items.retain(|item| {
            self.columns.iter().take(1).all(|(_, cell)| search.matches(&[&cell.render(item).without_tags()]))
        });
        let (shown, pager) =
            page_of(context, &self.parameter("page"), &items, self.page_rows.min(DESCRIBED_ROWS));
        let mut calls = Vec::new();
        for item in shown {
            calls.push(context.api.invoke(describe.action, (describe.input)(input, &item["item"])));
        }
        let details = join_all(calls).await;
        let error = details.iter().find_map(|detail| detail.as_ref().err().cloned());
        let rows = shown.iter().zip(details).map(|(item, detail)| {
            row(&serde_json::json!({"item": item["item"], "detail": detail.unwrap_or_default()}))
        });
        let table = if search.is_empty() { table } else { table.empty("No matches", "") };
        let name = self.parameter("q");
        let table = table
            .filter(|filter| if self.is_searchable { filter.search(&name, &placeholder) } else { filter });
        Html::from(table.rows(rows)).and(pager).and(error).and(notice)
    }

    /// Says that the table covers only a part of a long list.
    fn batch_notice(&self, context: &Context, batch: &Batch) -> Option<Notice> {
        let name = self.parameter("batch");
        let url = context.url.with(&self.parameter("page"), "");
        let first = (!context.query(&name).is_empty())
            .then(|| Html::button(&url.with(&name, ""), "First batch", "small"));
        let next = (!batch.next.is_empty())
            .then(|| Html::button(&url.with(&name, &batch.next), "Next batch", "small"));
        let title = format!(
            "The table and its filter cover a batch of {} {}.",
            format::count(batch.items.len() as u64),
            self.noun
        );
        (first.is_some() || next.is_some())
            .then(|| Notice::new(Tone::Neutral, title, Html::from(first).and(next)))
    }
}
