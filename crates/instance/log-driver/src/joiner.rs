//! Makes messages of lines: joins the parts of long ones, and lines that belong together.

use crate::destination::Message;
use barque_runtime::{LogLine, LogPosition, LogSource};
use regex::Regex;
use std::time::Duration;
use tokio::time::Instant;

/// How long something waits for the rest of it, as with Docker's driver.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Joins lines.
pub(crate) struct Joiner {
    /// What the first line of a message looks like; every line is one of its own without it.
    begins: Option<Regex>,
    text_bytes_max: usize,
    /// A line of standard output and one of standard error whose ends are still to come.
    lines: [Option<Open>; 2],
    /// A message to which further lines may belong.
    message: Option<Open>,
    read: LogPosition,
}

/// Something that may go on.
struct Open {
    at_ms: u64,
    source: LogSource,
    bytes: Vec<u8>,
    lines: u64,
    /// The position before it: from there it is read again.
    before: LogPosition,
    since: Instant,
}

impl Joiner {
    pub(crate) fn new(begins: Option<Regex>, text_bytes_max: usize) -> Self {
        Self { begins, text_bytes_max, lines: [None, None], message: None, read: LogPosition::default() }
    }

    /// The messages that are whole with this line.
    pub(crate) fn push(&mut self, line: LogLine) -> Vec<Message> {
        let slot = usize::from(line.source == LogSource::Stderr);
        let before = std::mem::replace(&mut self.read, line.position);
        let mut open = self.lines[slot].take().unwrap_or_else(|| Open {
            at_ms: line.at_ms,
            source: line.source,
            bytes: Vec::new(),
            lines: 1,
            before,
            since: Instant::now(),
        });
        open.bytes.extend(line.bytes);
        if line.is_partial && open.bytes.len() < self.text_bytes_max {
            self.lines[slot] = Some(open);
            return Vec::new();
        }
        self.join(open)
    }

    /// The messages that are whole with this whole line.
    fn join(&mut self, line: Open) -> Vec<Message> {
        let Some(begins) = &self.begins else { return self.close(line) };
        let is_first = begins.is_match(&String::from_utf8_lossy(&line.bytes));
        let has_room = |message: &Open| message.bytes.len() + 1 + line.bytes.len() <= self.text_bytes_max;
        match &mut self.message {
            Some(message) if !is_first && has_room(message) => {
                message.bytes.push(b'\n');
                message.bytes.extend(line.bytes);
                message.lines += 1;
                // The first part of the line may be older than the message.
                message.before = message.before.min(line.before);
                Vec::new()
            }
            message => message.replace(line).map(|former| self.close(former)).unwrap_or_default(),
        }
    }

    /// When something has waited long enough for its rest.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.open().map(|open| open.since + WAIT_MAX).min()
    }

    /// Gives up waiting for any rest.
    pub(crate) fn flush(&mut self) -> Vec<Message> {
        let mut messages = Vec::new();
        for slot in 0..self.lines.len() {
            // One after the other: while the first is taken and the second is not, the log has to go on before the second.
            let line = self.lines.get_mut(slot).and_then(Option::take);
            messages.extend(line.map(|line| self.join(line)).unwrap_or_default());
        }
        let last = self.message.take();
        messages.extend(last.map(|message| self.close(message)).unwrap_or_default());
        messages
    }

    fn open(&self) -> impl Iterator<Item = &Open> {
        self.lines.iter().chain([&self.message]).flatten()
    }

    /// The message, in as many parts as its size asks for. What says nothing is none.
    fn close(&self, whole: Open) -> Vec<Message> {
        let after = self.open().map(|open| open.before).min().unwrap_or(self.read);
        let text = String::from_utf8_lossy(&whole.bytes);
        let mut rest = text.trim_end_matches(['\r', '\n']);
        let mut messages = Vec::new();
        while !rest.is_empty() {
            let (part, left) = rest.split_at(rest.floor_char_boundary(self.text_bytes_max));
            // Whoever has a part without the last one needs them all again.
            let resume_after = if left.is_empty() { after } else { after.min(whole.before) };
            messages.push(Message {
                at_ms: whole.at_ms,
                source: whole.source,
                text: part.to_owned(),
                lines: if messages.is_empty() { whole.lines } else { 0 },
                resume_after,
            });
            rest = left;
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Lines as `o text` or `e text`; a capital letter for a part, and `-` for a time in which nothing comes.
    fn joined(begins: Option<&Regex>, text_bytes_max: usize, lines: &[&str]) -> Vec<Message> {
        let mut joiner = Joiner::new(begins.cloned(), text_bytes_max);
        let mut messages = Vec::new();
        for (at, line) in lines.iter().enumerate() {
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
                position: LogPosition(at as u64 + 1, 0),
            }));
        }
        messages.extend(joiner.flush());
        assert!(joiner.deadline().is_none(), "nothing waits any more");
        messages
    }

    /// The messages of such lines, each with the line after which the log goes on.
    fn check(begins: &str, text_bytes_max: usize, lines: &[&str], expected: &[(&str, u64)]) {
        let begins = (!begins.is_empty()).then(|| Regex::new(begins).unwrap());
        let messages = joined(begins.as_ref(), text_bytes_max, lines);
        let found: Vec<_> =
            messages.iter().map(|message| (message.text.as_str(), message.resume_after.0)).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn parts_are_joined_by_source_and_read_again_if_they_are_not_whole() {
        let lines = ["O one ", "e two", "o three", "o ", "o four"];
        check("", 100, &lines, &[("two", 0), ("one three", 3), ("four", 5)]);
        check("", 100, &["O never ends"], &[("never ends", 1)]);
    }

    #[test]
    fn long_messages_are_cut_between_letters() {
        check("", 5, &["o aäaäa"], &[("aäa", 0), ("äa", 1)]);
    }

    #[test]
    fn lines_belong_to_the_last_that_began_a_message() {
        let lines = ["o rest", "o > one", "o  at a", "e  at b", "o > two"];
        check("^> ", 100, &lines, &[("rest", 1), ("> one\n at a\n at b", 4), ("> two", 5)]);
        check("^> ", 10, &["o > one", "o 12345"], &[("> one", 1), ("12345", 2)]);
    }

    /// An agent that is killed while a container writes to both outputs: what was taken last says where the log goes on, and nothing
    /// before that may be missing. Each log of five lines, of which the two that are even begin messages.
    #[test]
    fn no_line_is_lost_wherever_the_delivery_breaks_off() {
        const LETTERS: [&str; 5] = ["o", "O", "e", "E", "-"];
        let even = Regex::new("^[24]").unwrap();
        for number in 0..LETTERS.len().pow(5) {
            let letter = |at: u32| LETTERS[number / LETTERS.len().pow(at) % LETTERS.len()];
            // Such as `o 111`.
            let lines = (0..5).map(|at| format!("{} {}", letter(at), (at + 1).to_string().repeat(3)));
            let lines: Vec<String> = lines.collect();
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            for (begins, text_bytes_max) in [(None, 100), (None, 2), (Some(&even), 100), (Some(&even), 5)] {
                let mut taken = String::new();
                for message in joined(begins, text_bytes_max, &lines) {
                    taken.push_str(&message.text);
                    let resume_after = usize::try_from(message.resume_after.0).unwrap();
                    let passed = lines[..resume_after].iter().filter(|line| !line.starts_with('-'));
                    for line in passed {
                        let count = taken.matches(&line[2..3]).count();
                        assert_eq!(count, 3, "{line} of {lines:?} after {taken:?}");
                    }
                }
            }
        }
    }
}
