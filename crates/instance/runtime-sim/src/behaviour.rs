//! What a simulated container does, read from its command and environment.
//!
//! | command | behaviour |
//! |---|---|
//! | `exit N` | ends at once with code N |
//! | `sleep S` | ends with code 0 after S seconds (`0.5` is fine) |
//! | `echo WORD...` / `err WORD...` | writes a line and ends with code 0 |
//! | `trap N` | runs until it is told to stop, then ends with code N |
//! | `stubborn` | runs for ever and heeds only SIGKILL |
//! | `alloc MIB` | uses that much memory: killed by the "kernel" beyond the container's limit |
//! | anything else | runs for ever; a stop signal ends it with 128 + the signal |
//!
//! | variable | meaning |
//! |---|---|
//! | `BARQUE_SIM_LIFETIME_MS` | ends by itself after so long |
//! | `BARQUE_SIM_EXIT_CODE` | code of the end by itself |
//! | `BARQUE_SIM_STOP_MS` | time between the stop signal and the end |

use std::time::Duration;

use barque_runtime::{ContainerSpec, LogSource};

/// The exit code of a process that the kernel killed.
pub(super) const EXIT_SIGKILL: i32 = 128 + 9;

/// What a container does once it runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Behaviour {
    /// When and how it ends by itself; `None`: never.
    pub(super) end: Option<End>,
    /// Answer to a signal that asks it to stop.
    pub(super) on_stop: OnStop,
    /// Time between such a signal and the end, if the container says so itself.
    pub(super) stop_after: Option<Duration>,
    /// A line it writes as it starts.
    pub(super) line: Option<(LogSource, String)>,
}

/// An end that nobody asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct End {
    pub(super) after: Duration,
    pub(super) exit_code: i32,
    pub(super) oom_killed: bool,
}

/// What a stop signal does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnStop {
    /// 128 + the signal.
    Die,
    /// Cleans up and ends with this code.
    Exit(i32),
    /// Nothing.
    Ignore,
}

impl Behaviour {
    /// Reads it from a container's specification.
    pub(super) fn of(spec: &ContainerSpec) -> Self {
        let words: Vec<&str> = spec.entry_point.iter().chain(&spec.command).map(String::as_str).collect();
        let mut behaviour = Self::of_command(&words, spec.limits.memory_mib);
        let number = |name: &str| spec.environment.get(name).and_then(|value| value.parse::<u64>().ok());
        let exit_code = spec.environment.get("BARQUE_SIM_EXIT_CODE").and_then(|code| code.parse().ok());
        if let Some(lifetime) = number("BARQUE_SIM_LIFETIME_MS") {
            behaviour.end = Some(ends_after(Duration::from_millis(lifetime), 0));
        }
        if let (Some(end), Some(exit_code)) = (behaviour.end.as_mut(), exit_code) {
            end.exit_code = exit_code;
        }
        behaviour.stop_after = number("BARQUE_SIM_STOP_MS").map(Duration::from_millis);
        behaviour
    }

    fn of_command(words: &[&str], memory_limit_mib: u32) -> Self {
        let forever = Self { end: None, on_stop: OnStop::Die, stop_after: None, line: None };
        let at_once = |code| Some(ends_after(Duration::ZERO, code));
        let says = |source, words: &[&str]| Self {
            end: at_once(0),
            line: Some((source, words.join(" "))),
            ..forever.clone()
        };
        match words {
            ["exit", code] => Self { end: at_once(code.parse().unwrap_or(1)), ..forever },
            ["sleep", seconds] => {
                Self { end: lifetime(seconds).map(|after| ends_after(after, 0)), ..forever }
            }
            ["echo", words @ ..] => says(LogSource::Stdout, words),
            ["err", words @ ..] => says(LogSource::Stderr, words),
            ["trap", code] => Self { on_stop: OnStop::Exit(code.parse().unwrap_or(1)), ..forever },
            ["stubborn"] => Self { on_stop: OnStop::Ignore, ..forever },
            ["alloc", mib]
                if memory_limit_mib > 0 && mib.parse().is_ok_and(|mib: u32| mib > memory_limit_mib) =>
            {
                let end = End { after: Duration::ZERO, exit_code: EXIT_SIGKILL, oom_killed: true };
                Self { end: Some(end), ..forever }
            }
            _ => forever,
        }
    }
}

fn ends_after(after: Duration, exit_code: i32) -> End {
    End { after, exit_code, oom_killed: false }
}

fn lifetime(seconds: &str) -> Option<Duration> {
    Duration::try_from_secs_f64(seconds.parse().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn check(command: &str, expected: Expect) {
        let words: Vec<&str> = command.split_whitespace().collect();
        let it = Behaviour::of_command(&words, 64);
        let end = it.end.map(|end| {
            let oom = if end.oom_killed { " oom" } else { "" };
            format!("ends after {:?} with {}{oom}", end.after, end.exit_code)
        });
        let line = it.line.map(|(source, text)| format!("{source:?} {text:?}, ")).unwrap_or_default();
        expected.assert_eq(&format!("{line}{}, on stop {:?}", end.unwrap_or("for ever".into()), it.on_stop));
    }

    #[test]
    fn commands_say_what_a_container_does() {
        check("exit 3", expect!["ends after 0ns with 3, on stop Die"]);
        check("exit nonsense", expect!["ends after 0ns with 1, on stop Die"]);
        check("sleep 0.5", expect!["ends after 500ms with 0, on stop Die"]);
        check("sleep -1", expect!["for ever, on stop Die"]);
        check("echo a b", expect![[r#"Stdout "a b", ends after 0ns with 0, on stop Die"#]]);
        check("trap 5", expect!["for ever, on stop Exit(5)"]);
        check("stubborn", expect!["for ever, on stop Ignore"]);
        check("alloc 65", expect!["ends after 0ns with 137 oom, on stop Die"]);
        check("alloc 64", expect!["for ever, on stop Die"]);
        check("serve 80", expect!["for ever, on stop Die"]);
        check("", expect!["for ever, on stop Die"]);
    }
}
