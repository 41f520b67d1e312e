//! Tables with filters and paging, whose state is in the URL.

use askama::Template;

use super::html::into_html;
use super::{Empty, Html, format};
use crate::url::Url;

const PAGE_ROWS: usize = 50;

into_html!(Filter, Pager);

/// A form whose fields are query parameters. The script applies it while the user types.
#[derive(Template)]
#[template(path = "ui/filter.html")]
pub(crate) struct Filter {
    url: Url,
    prefix: &'static str,
    /// The parameter and the placeholder of each text field.
    searches: Vec<(String, String)>,
    choices: Vec<Choice>,
}

struct Choice {
    name: String,
    label: String,
    selected: String,
    /// Values and their labels.
    options: Vec<(String, String)>,
}

impl Filter {
    pub(crate) fn new(url: &Url) -> Self {
        Self { url: url.clone(), prefix: "", searches: Vec::new(), choices: Vec::new() }
    }

    /// Adds a text field.
    pub(crate) fn search(mut self, name: &str, placeholder: &str) -> Self {
        self.searches.push((name.to_owned(), placeholder.to_owned()));
        self
    }

    /// Adds a menu of `(value, label)` pairs.
    pub(crate) fn choice<V: ToString, L: ToString>(
        mut self,
        name: &str,
        label: &str,
        selected: &str,
        options: impl IntoIterator<Item = (V, L)>,
    ) -> Self {
        let options =
            options.into_iter().map(|(value, label)| (value.to_string(), label.to_string())).collect();
        self.choices.push(Choice {
            name: name.into(),
            label: label.into(),
            selected: selected.into(),
            options,
        });
        self
    }

    /// Returns hidden fields for the other parameters. The position is dropped, because a new filter starts at the
    /// first page.
    fn other_parameters(&self) -> Html {
        let is_own = |name: &String| {
            matches!(name.strip_prefix(self.prefix), Some("page" | "token"))
                || self.searches.iter().any(|(own, _)| own == name)
                || self.choices.iter().any(|choice| choice.name == *name)
        };
        let others = self.url.query.0.iter().filter(|(name, _)| !is_own(name));
        others.map(|(name, value)| Html::hidden_field(name, value)).collect()
    }
}

/// The position in a list, with links to the adjacent pages.
#[derive(Default, Template)]
#[template(path = "ui/pager.html")]
pub(crate) struct Pager {
    summary: String,
    previous: Option<(Url, &'static str)>,
    next: Option<Url>,
}

impl Pager {
    /// Pages `total` items by the 1-based page number in the parameter `name`. Returns the range to show.
    pub(crate) fn numbered(
        url: &Url,
        name: &str,
        total: usize,
        size: usize,
    ) -> (Self, std::ops::Range<usize>) {
        let last = total.div_ceil(size).max(1);
        let page = url.query.get(name).parse().unwrap_or(1_usize).clamp(1, last);
        let range = (page - 1) * size..total.min(page * size);
        let [first, end, total] =
            [range.start + 1, range.end, total].map(|number| format::count(number as u64));
        let pager = Self {
            summary: format!("{first}–{end} of {total}"),
            previous: (page > 1).then(|| (url.with(name, page - 1), "Previous")),
            next: (page < last).then(|| url.with(name, page + 1)),
        };
        (pager, range)
    }
}

/// A table. It uses the query parameters `q`, `page` and `token`.
pub(crate) struct Table {
    columns: Vec<Column>,
    rows: Vec<Vec<Html>>,
    filter: Filter,
    is_searchable: bool,
    empty: Empty,
    page_rows: usize,
    /// Set if the API pages the rows.
    next_token: Option<String>,
}

struct Column {
    name: &'static str,
    class: &'static str,
}

impl Table {
    /// The number of words of a filter that are used. Each costs a pass over all rows, which blocks a runtime thread.
    pub(crate) const SEARCH_WORDS_MAX: usize = 8;

    /// A column name that starts with `#` is aligned to the right, and one that starts with `~` is hidden on a phone.
    pub(crate) fn new(url: &Url, columns: &[&'static str]) -> Self {
        let column = |name: &&'static str| {
            let class = match (name.contains('#'), name.contains('~')) {
                (true, true) => "number wide",
                (true, false) => "number",
                (false, true) => "wide",
                (false, false) => "",
            };
            Column { name: name.trim_start_matches(['#', '~']), class }
        };
        Self {
            columns: columns.iter().map(column).collect(),
            rows: Vec::new(),
            filter: Filter::new(url),
            is_searchable: false,
            empty: Empty::new("Nothing to show", ""),
            page_rows: PAGE_ROWS,
            next_token: None,
        }
    }

    /// Prefixes the table's parameters, for a page with several tables. Call it first.
    pub(crate) fn prefix(mut self, prefix: &'static str) -> Self {
        self.filter.prefix = prefix;
        self
    }

    /// Adds a text field. Only the rows whose text contains all of its words are shown.
    pub(crate) fn searchable(self, placeholder: &str) -> Self {
        let name = self.parameter("q");
        Self { is_searchable: true, ..self }.filter(|filter| filter.search(&name, placeholder))
    }

    /// Adds fields whose values the page applies itself.
    pub(crate) fn filter(self, add: impl FnOnce(Filter) -> Filter) -> Self {
        Self { filter: add(self.filter), ..self }
    }

    pub(crate) fn empty(self, title: impl Into<String>, hint: impl Into<Html>) -> Self {
        Self { empty: Empty::new(title, hint), ..self }
    }

    pub(crate) fn page_rows(self, page_rows: usize) -> Self {
        Self { page_rows: page_rows.max(1), ..self }
    }

    /// Declares that the rows are the API's page for the parameter `token`. An empty `next` marks the last page.
    pub(crate) fn next_token(self, next: impl Into<String>) -> Self {
        Self { next_token: Some(next.into()), ..self }
    }

    pub(crate) fn rows<R: IntoIterator<Item = Html>>(mut self, rows: impl IntoIterator<Item = R>) -> Self {
        self.rows.extend(rows.into_iter().map(Vec::from_iter));
        self
    }

    fn parameter(&self, name: &str) -> String {
        format!("{}{name}", self.filter.prefix)
    }
}

#[derive(Template)]
#[template(path = "ui/table.html")]
struct TablePage<'a> {
    filter: Html,
    columns: &'a [Column],
    rows: &'a [Vec<Html>],
    empty: Html,
    pager: Html,
}

impl From<Table> for Html {
    fn from(mut table: Table) -> Self {
        let [search, page, token] = ["q", "page", "token"].map(|name| table.parameter(name));
        let url = &table.filter.url;
        let words = Self::text(url.query.get(&search)).to_string().to_lowercase();
        if table.is_searchable && !words.trim().is_empty() {
            table.rows.retain(|row| {
                let text = row.iter().map(Self::without_tags).collect::<Vec<_>>().join(" ").to_lowercase();
                words.split_whitespace().take(Table::SEARCH_WORDS_MAX).all(|word| text.contains(word))
            });
            table.empty = Empty::new("No matches", Self::link(&url.with(&search, ""), "Clear the filter"));
        }
        let (pager, range) = match &table.next_token {
            None => Pager::numbered(url, &page, table.rows.len(), table.page_rows),
            Some(next) => {
                let pager = Pager {
                    summary: format!("{} on this page", table.rows.len()),
                    previous: (!url.query.get(&token).is_empty()).then(|| (url.with(&token, ""), "First")),
                    next: (!next.is_empty()).then(|| url.with(&token, next)),
                };
                (pager, 0..table.rows.len())
            }
        };
        let has_filter = !table.filter.searches.is_empty() || !table.filter.choices.is_empty();
        Self::render(&TablePage {
            filter: has_filter.then_some(table.filter).into(),
            columns: &table.columns,
            rows: table.rows.get(range).unwrap_or_default(),
            empty: table.empty.into(),
            pager: pager.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(url: &Url) -> String {
        let rows = (0..120).map(|number| [Html::code(format!("<row-{number}>"))]);
        Html::from(Table::new(url, &["Name"]).searchable("Filter").rows(rows)).to_string()
    }

    #[test]
    fn filters_by_text_and_clamps_the_page() {
        let url = Url::new(["rows"]);
        assert!(render(&url.with("page", 99)).contains("101–120 of 120"));
        assert_eq!(render(&url.with("q", "<ROW-11")).matches("<code").count(), 11);
        let long = format!("{}absent", "row ".repeat(Table::SEARCH_WORDS_MAX));
        assert!(render(&url.with("q", long)).contains("1–50 of 120"), "further words are ignored");
        assert!(render(&url.with("q", "code")).contains("No matches"), "markup is not searched");
        assert!(!render(&url.with("q", "\"><script>")).contains("<script>"));
    }
}
