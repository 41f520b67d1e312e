//! The log viewer, and its source for CloudWatch Logs.

use askama::Template;
use barque_proto::types::v1::ContainerDefinition;
use serde_json::{Value, json};

use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::ui::{Filter, Html, format};

/// The maximum age of a page that follows a log.
pub(crate) const REFRESH_MS: u32 = 1000;
pub(crate) const PAGE_LINES: usize = 200;
const LINE_CHARS_MAX: usize = 4096;

pub(crate) struct Line {
    pub(crate) at_ms: u64,
    /// The container or the log stream; may be empty.
    pub(crate) source: String,
    pub(crate) is_stderr: bool,
    /// The result of [`printable`].
    pub(crate) text: String,
}

/// Removes terminal escape sequences, makes other control characters visible, and shortens a very long line.
pub(crate) fn printable(line: &str) -> String {
    let mut text = String::new();
    let mut characters = line.trim_end_matches(['\r', '\n']).chars().peekable();
    for _ in 0..LINE_CHARS_MAX {
        match characters.next() {
            None => return text,
            Some('\x1b') if characters.next_if_eq(&'[').is_some() => {
                while characters.next_if(|each| (' '..='?').contains(each)).is_some() {}
                characters.next_if(|each| ('@'..='~').contains(each));
            }
            Some(each) if each.is_control() && !matches!(each, '\t' | '\n') => {
                text.push(char::REPLACEMENT_CHARACTER)
            }
            Some(each) => text.push(each),
        }
    }
    text.extend(characters.next().map(|_| '…'));
    text
}

/// Escapes `text` and marks the occurrences of the words, ignoring the case of ASCII letters.
fn highlight(text: &str, words: &[String]) -> Html {
    let lowercase = text.to_ascii_lowercase();
    let mut matches: Vec<(usize, usize)> = Vec::new();
    for word in words {
        matches.extend(lowercase.match_indices(word.as_str()).map(|(start, _)| (start, start + word.len())));
    }
    matches.sort_unstable();
    let mut html = Html::default();
    let mut position = 0;
    for (start, end) in matches {
        if start >= position {
            html = html.and(&text[position..start]).and(Html::element("mark", "", &text[start..end]));
            position = end;
        }
    }
    html.and(&text[position..])
}

#[derive(Template)]
#[template(path = "pages/log.html")]
struct Viewer<'a> {
    /// Each line with its element ID, its time and its text. The time has a date unless that is today.
    lines: Vec<(&'a Line, String, String, Html)>,
    empty: &'a str,
}

/// Shows lines, oldest first, with the words of the parameter `q` marked.
pub(crate) fn viewer(context: &Context, lines: &[Line]) -> Html {
    let words =
        context.query("q").split_whitespace().take(8).map(|word| word.trim_matches('"').to_ascii_lowercase());
    let words: Vec<String> = words.filter(|word| !word.is_empty()).collect();
    let mut rows = Vec::new();
    let now = format::timestamp(context.now_ms);
    let today = now.split(' ').next().unwrap_or_default();
    // Stable IDs let a live update add and remove lines without disturbing the others or a selection.
    for simultaneous in lines.chunk_by(|earlier, later| earlier.at_ms == later.at_ms) {
        for (index, line) in simultaneous.iter().enumerate() {
            let time = format::timestamp(line.at_ms);
            let time = time.trim_start_matches(today).trim_end_matches("UTC").trim().to_owned();
            rows.push((line, format!("line-{}-{index}", line.at_ms), time, highlight(&line.text, &words)));
        }
    }
    let empty = if words.is_empty() { "No lines yet." } else { "No lines match the search." };
    Html::render(&Viewer { lines: rows, empty })
}

/// Returns the log group of a container that uses `awslogs`, and the prefix of its streams, which may be empty.
pub(crate) fn destination(container: &ContainerDefinition) -> Option<(String, String)> {
    let log = container.log_configuration.as_ref().filter(|log| log.driver == "awslogs")?;
    let prefix =
        log.options.get("awslogs-stream-prefix").map(|prefix| format!("{prefix}/{}/", container.name));
    Some((log.options.get("awslogs-group")?.clone(), prefix.unwrap_or_default()))
}

/// Converts plain words to a filter pattern. Text that starts like a pattern is left unchanged.
fn filter_pattern(query: &str) -> String {
    if query.trim_start().starts_with(['{', '[', '%', '"', '?', '-']) {
        return query.to_owned();
    }
    query.split_whitespace().map(|word| Value::from(word).to_string()).collect::<Vec<_>>().join(" ")
}

/// Shows the newest events of a log group that match the parameter `q`, or the earlier page in `token`.
pub(crate) async fn stored(context: &Context, group: &str, stream_prefix: &str) -> Result<Html, ApiError> {
    let mut input = json!({"logGroupName": group, "startFromHead": false, "limit": PAGE_LINES});
    let pattern = filter_pattern(context.query("q"));
    let token = context.query("token");
    for (member, value) in
        [("filterPattern", pattern.as_str()), ("logStreamNamePrefix", stream_prefix), ("nextToken", token)]
    {
        if !value.is_empty() {
            input[member] = value.into();
        }
    }
    let output = context.api.invoke("logs:FilterLogEvents", input).await?;
    let line = |event: &Value| {
        let stream = event.text("/logStreamName");
        let is_task_id = |id: &&str| id.len() == 32 && id.bytes().all(|each| each.is_ascii_hexdigit());
        let source = stream.rsplit('/').next().filter(is_task_id).map_or(stream, format::short_id);
        let text = printable(event.text("/message"));
        Line { at_ms: event.number("/timestamp"), source: printable(source), is_stderr: false, text }
    };
    let mut lines: Vec<Line> = output.items("/events").iter().rev().map(line).collect();
    lines.sort_by_key(|line| line.at_ms);
    let earlier = Some(output.text("/nextToken")).filter(|token| !token.is_empty());
    let earlier = earlier.map(|token| Html::button(&context.url.with("token", token), "Earlier", "small"));
    let latest = (!token.is_empty()).then(|| Html::button(&context.url.with("token", ""), "Latest", "small"));
    let note =
        "From CloudWatch Logs. Search is case-sensitive and accepts filter patterns. Times are in UTC.";
    Ok(viewer(context, &lines).and(footer(note, Html::from(earlier).and(latest))))
}

pub(crate) fn search(context: &Context) -> Filter {
    Filter::new(&context.url).search("q", "Search logs")
}

pub(crate) fn footer(note: &str, links: Html) -> Html {
    super::div("log-footer", [Html::muted(note), links])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_escape_sequences_and_control_characters() {
        assert_eq!(printable("\x1b[1;31mred\x1b[0m\ta\rb\x07\r\n"), "red\ta\u{fffd}b\u{fffd}");
        assert_eq!(printable(&"é".repeat(9000)).chars().count(), LINE_CHARS_MAX + 1);
    }

    #[test]
    fn marks_words_without_breaking_markup() {
        let html = highlight("É<Amp>&", &["amp".into(), "mp>".into(), "lt".into()]);
        assert_eq!(html.to_string(), "É&lt;<mark class=\"\">Amp</mark>&gt;&amp;");
    }

    #[test]
    fn quotes_plain_words_only() {
        assert_eq!(filter_pattern("GET /a\"b"), r#""GET" "/a\"b""#);
        assert_eq!(filter_pattern("{ $.level = 5 }"), "{ $.level = 5 }");
    }
}
