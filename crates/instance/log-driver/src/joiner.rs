//! Assembles log lines into messages, joining partial lines and multiline messages.

use crate::destination::Message;
use crate::store::fold;
use barque_runtime::{LogLine, LogPosition, LogSource};
use regex::Regex;
use std::time::Duration;
use tokio::time::Instant;

/// How long an incomplete message waits for its remainder, as in Docker's driver.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Assembles lines into messages.
pub(crate) struct Joiner {
    /// The pattern that starts a multiline message. Without it, every line is a message.
    multiline_start: Option<Regex>,
    text_bytes_max: usize,
    /// The incomplete line of standard output and of standard error, if any.
    lines: [Option<Pending>; 2],
    /// The multiline message being assembled.
    message: Option<Pending>,
    read: LogPosition,
    /// The position of the latest message.
    emitted: u64,
}

/// An incomplete line or message.
struct Pending {
    at_ms: u64,
    source: LogSource,
    bytes: Vec<u8>,
    lines: u64,
    /// The position of the end of its latest part.
    end: LogPosition,
    /// The position just before it, from which it can be read again.
    before: LogPosition,
    since: Instant,
}

impl Joiner {
    pub(crate) fn new(multiline_start: Option<Regex>, text_bytes_max: usize) -> Self {
        Self {
            multiline_start,
            text_bytes_max,
            lines: [None, None],
            message: None,
            read: LogPosition::default(),
            emitted: 0,
        }
    }

    /// Adds a line and returns the messages that it completes.
    pub(crate) fn push(&mut self, line: LogLine) -> Vec<Message> {
        let slot = usize::from(line.source == LogSource::Stderr);
        let before = std::mem::replace(&mut self.read, line.position);
        let mut open = self.lines[slot].take().unwrap_or_else(|| Pending {
            at_ms: line.at_ms,
            source: line.source,
            bytes: Vec::new(),
            lines: 1,
            end: line.position,
            before,
            since: Instant::now(),
        });
        open.bytes.extend(line.bytes);
        open.end = line.position;
        if line.is_partial && open.bytes.len() < self.text_bytes_max {
            self.lines[slot] = Some(open);
            return Vec::new();
        }
        // A part can end within a character, whose first bytes then belong to the next message.
        let last_chunk = open.bytes.utf8_chunks().last().filter(|_| line.is_partial);
        let incomplete_bytes = last_chunk.map_or(0, |chunk| chunk.invalid().len());
        if incomplete_bytes > 0 {
            let bytes = open.bytes.split_off(open.bytes.len() - incomplete_bytes);
            self.lines[slot] = Some(Pending { bytes, before, since: Instant::now(), ..open });
        }
        self.join(open)
    }

    /// Adds a complete line and returns the messages that it completes.
    fn join(&mut self, line: Pending) -> Vec<Message> {
        let Some(multiline_start) = &self.multiline_start else { return self.finish(line) };
        let is_first = multiline_start.is_match(&String::from_utf8_lossy(&line.bytes));
        let fits = |message: &Pending| message.bytes.len() + 1 + line.bytes.len() <= self.text_bytes_max;
        match &mut self.message {
            Some(message) if !is_first && fits(message) => {
                message.bytes.push(b'\n');
                message.bytes.extend(line.bytes);
                message.lines += 1;
                message.end = message.end.max(line.end);
                // The first part of the line may precede the message.
                message.before = message.before.min(line.before);
                Vec::new()
            }
            message => message.replace(line).map(|previous| self.finish(previous)).unwrap_or_default(),
        }
    }

    /// Returns when the oldest incomplete item must be flushed.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.pending().map(|open| open.since + FLUSH_TIMEOUT).min()
    }

    /// Flushes all incomplete lines and messages.
    pub(crate) fn flush(&mut self) -> Vec<Message> {
        let mut messages = Vec::new();
        for slot in 0..self.lines.len() {
            // Take one line at a time, so that the first line's resume position stays before the second line.
            let line = self.lines.get_mut(slot).and_then(Option::take);
            messages.extend(line.map(|line| self.join(line)).unwrap_or_default());
        }
        let last = self.message.take();
        messages.extend(last.map(|message| self.finish(message)).unwrap_or_default());
        messages
    }

    fn pending(&self) -> impl Iterator<Item = &Pending> {
        self.lines.iter().chain([&self.message]).flatten()
    }

    /// Converts an item into messages, split at the size limit. An empty item produces none.
    fn finish(&mut self, item: Pending) -> Vec<Message> {
        let after = self.pending().map(|open| open.before).min().unwrap_or(self.read);
        let text = String::from_utf8_lossy(&item.bytes);
        let mut rest = text.trim_end_matches(['\r', '\n']);
        let mut messages = Vec::new();
        while !rest.is_empty() {
            let (part, remainder) = rest.split_at(rest.floor_char_boundary(self.text_bytes_max));
            // If delivery stops before the last part, all parts must be read again.
            let resume_after = if remainder.is_empty() { after } else { after.min(item.before) };
            self.emitted = fold(item.end).max(self.emitted.saturating_add(1));
            messages.push(Message {
                at_ms: item.at_ms,
                source: item.source,
                text: part.to_owned(),
                lines: if messages.is_empty() { item.lines } else { 0 },
                position: self.emitted,
                resume_after,
            });
            rest = remainder;
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Joins lines given as `o text` or `e text`. An upper-case letter marks a partial line, and `-` marks a
    /// flush timeout.
    fn joined(multiline_start: Option<&Regex>, text_bytes_max: usize, lines: &[&str]) -> Vec<Message> {
        let mut joiner = Joiner::new(multiline_start.cloned(), text_bytes_max);
        let mut messages = Vec::new();
        for (index, line) in lines.iter().enumerate() {
            let (letter, text) = line.split_once(' ').unwrap();
            if letter == "-" {
                messages.extend(joiner.flush());
                continue;
            }
            messages.extend(joiner.push(LogLine {
                at_ms: 1,
                source: if letter.eq_ignore_ascii_case("e") { LogSource::Stderr } else { LogSource::Stdout },
                bytes: text.into(),
                is_partial: letter != letter.to_lowercase(),
                position: LogPosition(index as u64 + 1, 0),
            }));
        }
        messages.extend(joiner.flush());
        assert!(joiner.deadline().is_none(), "nothing is pending");
        messages
    }

    /// Checks the resulting messages, each with its resume position.
    fn check(multiline_start: &str, text_bytes_max: usize, lines: &[&str], expected: &[(&str, u64)]) {
        let multiline_start = (!multiline_start.is_empty()).then(|| Regex::new(multiline_start).unwrap());
        let messages = joined(multiline_start.as_ref(), text_bytes_max, lines);
        let actual: Vec<_> =
            messages.iter().map(|message| (message.text.as_str(), message.resume_after.0)).collect();
        assert_eq!(actual, expected);
    }

    #[test]
    fn joins_partial_lines_per_source() {
        let lines = ["O one ", "e two", "o three", "o ", "o four"];
        check("", 100, &lines, &[("two", 0), ("one three", 3), ("four", 5)]);
        check("", 100, &["O never ends"], &[("never ends", 1)]);
    }

    #[test]
    fn splits_long_messages_at_char_boundaries() {
        check("", 5, &["o aäaäa"], &[("aäa", 0), ("äa", 1)]);
    }

    #[test]
    fn keeps_a_character_that_spans_two_parts() {
        let mut joiner = Joiner::new(None, 4);
        let mut text = String::new();
        for (bytes, is_partial) in [(b"abc\xc3".to_vec(), true), (b"\xa4d".to_vec(), false)] {
            let source = LogSource::Stdout;
            let position = LogPosition::default();
            let messages = joiner.push(LogLine { at_ms: 1, source, bytes, is_partial, position });
            text.extend(messages.into_iter().map(|message| message.text));
        }
        assert_eq!(text, "abcäd");
    }

    #[test]
    fn groups_lines_by_multiline_pattern() {
        let lines = ["o rest", "o > one", "o  at a", "e  at b", "o > two"];
        check("^> ", 100, &lines, &[("rest", 1), ("> one\n at a\n at b", 4), ("> two", 5)]);
        check("^> ", 10, &["o > one", "o 12345"], &[("> one", 1), ("12345", 2)]);
    }

    /// Simulates an agent being killed while a container writes to both streams: nothing before the last
    /// delivered resume position may be missing. Covers every five-line log in which the even lines start
    /// messages.
    #[test]
    fn resuming_at_any_message_loses_no_line() {
        const LETTERS: [&str; 5] = ["o", "O", "e", "E", "-"];
        let even = Regex::new("^[24]").unwrap();
        for number in 0..LETTERS.len().pow(5) {
            let letter = |index: u32| LETTERS[number / LETTERS.len().pow(index) % LETTERS.len()];
            // For example, `o 111`.
            let lines =
                (0..5).map(|index| format!("{} {}", letter(index), (index + 1).to_string().repeat(3)));
            let lines: Vec<String> = lines.collect();
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            for (multiline_start, text_bytes_max) in
                [(None, 100), (None, 2), (Some(&even), 100), (Some(&even), 5)]
            {
                let mut delivered = String::new();
                for message in joined(multiline_start, text_bytes_max, &lines) {
                    delivered.push_str(&message.text);
                    let resume_after = usize::try_from(message.resume_after.0).unwrap();
                    let passed = lines[..resume_after].iter().filter(|line| !line.starts_with('-'));
                    for line in passed {
                        let count = delivered.matches(&line[2..3]).count();
                        assert_eq!(count, 3, "{line} of {lines:?} after {delivered:?}");
                    }
                }
            }
        }
    }
}
