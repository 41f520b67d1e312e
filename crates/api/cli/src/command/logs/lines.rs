//! Log lines for people: with their time, and with who says them where many speak.

use super::Log;
use barque_proto::agent::v1::LogLine;
use jiff::Timestamp;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};

/// Colours of speakers, in turn: cyan, yellow, green, magenta, blue, and their bright ones. Red is for errors.
const COLOURS: [u8; 10] = [36, 33, 32, 35, 34, 96, 93, 92, 95, 94];
/// The colour of what comes from standard error, where only one speaks.
const STDERR_COLOUR: u8 = 33;

/// Prints lines.
pub(super) struct Printer {
    timestamps: bool,
    /// Several speak: each line begins with `TASK/CONTAINER`.
    has_speakers: bool,
    is_terminal: bool,
    /// Colours by speaker, in the order in which they came.
    speakers: BTreeMap<String, u8>,
    width: usize,
}

impl Printer {
    pub(super) fn new(timestamps: bool, has_speakers: bool, logs: &[Log]) -> Self {
        let is_terminal = io::stdout().is_terminal();
        let mut printer = Self { timestamps, has_speakers, is_terminal, speakers: BTreeMap::new(), width: 0 };
        for log in logs {
            printer.meet(log);
        }
        printer
    }

    /// Gives the containers of a log their colours.
    pub(super) fn meet(&mut self, log: &Log) {
        for container in &log.containers {
            self.colour(&format!("{}/{container}", log.task));
        }
    }

    fn colour(&mut self, speaker: &str) -> u8 {
        let next = COLOURS[self.speakers.len() % COLOURS.len()];
        self.width = self.width.max(speaker.len());
        *self.speakers.entry(speaker.to_owned()).or_insert(next)
    }

    /// Prints a line of a task. False if nobody reads any more.
    pub(super) fn print(&mut self, task: &str, line: &LogLine) -> io::Result<bool> {
        let text = self.text(task, line);
        let to_stderr = line.is_note || line.stderr && !self.is_terminal;
        let written = if to_stderr { io::stderr().write_all(&text) } else { io::stdout().write_all(&text) };
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
            written => written.map(|()| true),
        }
    }

    fn text(&mut self, task: &str, line: &LogLine) -> Vec<u8> {
        let speaker = format!("{task}/{}", line.container);
        let mut text = Vec::new();
        if line.is_note {
            text.extend_from_slice(format!("barque: {speaker}: ").as_bytes());
        } else if self.has_speakers {
            let colour = self.colour(&speaker);
            let (begin, end) =
                if self.is_terminal { (format!("\x1b[{colour}m"), "\x1b[0m") } else { (String::new(), "") };
            text.extend_from_slice(format!("{begin}{speaker:width$}{end}  ", width = self.width).as_bytes());
        }
        if self.timestamps {
            let at = i64::try_from(line.at_ms).ok().and_then(|at| Timestamp::from_millisecond(at).ok());
            text.extend(at.map(|at| format!("{at:.3} ")).unwrap_or_default().into_bytes());
        }
        if line.stderr && self.is_terminal && !self.has_speakers {
            text = [format!("\x1b[{STDERR_COLOUR}m").as_bytes(), &text, &line.line, b"\x1b[0m"].concat();
        } else {
            text.extend_from_slice(&line.line);
        }
        text.push(b'\n');
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(is_terminal: bool, speakers: &[&str], line: LogLine, expected: &str) {
        let mut printer = Printer {
            timestamps: false,
            has_speakers: speakers.len() > 1,
            is_terminal,
            speakers: BTreeMap::new(),
            width: 0,
        };
        for speaker in speakers {
            printer.colour(speaker);
        }
        assert_eq!(String::from_utf8(printer.text("1f", &line)).unwrap(), expected);
    }

    #[test]
    fn each_speaker_has_a_colour_where_there_are_several() {
        let line = |stderr, is_note| LogLine {
            container: "web".into(),
            line: "ahoy".into(),
            stderr,
            is_note,
            ..LogLine::default()
        };
        check(false, &["1f/web"], line(true, false), "ahoy\n");
        check(true, &["1f/web"], line(true, false), "\x1b[33mahoy\x1b[0m\n");
        check(false, &["1f/helper", "1f/web"], line(false, false), "1f/web     ahoy\n");
        check(true, &["1f/db", "1f/web"], line(false, false), "\x1b[33m1f/web\x1b[0m  ahoy\n");
        check(true, &["1f/db", "1f/web"], line(true, true), "barque: 1f/web: ahoy\n");
    }
}
