//! The behaviour of a simulated container, derived from its command and environment.
//!
//! | command | behaviour |
//! |---|---|
//! | `exit N` | exits immediately with code N |
//! | `sleep S` | exits with code 0 after S seconds (fractions are allowed) |
//! | `echo WORD...` / `err WORD...` | writes a line and exits with code 0 |
//! | `trap N` | runs until it receives a stop signal, then exits with code N |
//! | `stubborn` | runs forever and ignores every signal except SIGKILL |
//! | `alloc MIB` | is OOM-killed if that exceeds the container's memory limit |
//! | anything else | runs forever; a stop signal terminates it with 128 + the signal |
//!
//! | variable | meaning |
//! |---|---|
//! | `BARQUE_SIM_LIFETIME_MS` | time after which the container exits on its own |
//! | `BARQUE_SIM_EXIT_CODE` | exit code when it exits on its own |
//! | `BARQUE_SIM_STOP_MS` | delay between the stop signal and the exit |

use std::time::Duration;

use barque_runtime::{ContainerSpec, LogSource};

/// The exit code of a process terminated by SIGKILL.
pub(super) const EXIT_SIGKILL: i32 = 128 + 9;

/// The behaviour of a running container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Behaviour {
    /// When and how the container exits on its own, or `None` if it runs forever.
    pub(super) exit: Option<NaturalExit>,
    /// The reaction to a stop signal.
    pub(super) on_stop: OnStop,
    /// The delay between a stop signal and the exit, if the container overrides it.
    pub(super) stop_after: Option<Duration>,
    /// A line that the container writes when it starts.
    pub(super) line: Option<(LogSource, String)>,
}

/// An exit that is not caused by a signal from the runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NaturalExit {
    pub(super) after: Duration,
    pub(super) exit_code: i32,
    pub(super) oom_killed: bool,
}

/// A container's reaction to a stop signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnStop {
    /// Exits with 128 + the signal.
    Die,
    /// Exits gracefully with this code.
    Exit(i32),
    /// Keeps running.
    Ignore,
}

impl Behaviour {
    /// Derives the behaviour from a container specification.
    pub(super) fn from_spec(spec: &ContainerSpec) -> Self {
        let words: Vec<&str> = spec.entry_point.iter().chain(&spec.command).map(String::as_str).collect();
        let mut behaviour = Self::from_command(&words, spec.limits.memory_mib);
        let number = |name: &str| spec.environment.get(name).and_then(|value| value.parse::<u64>().ok());
        let exit_code = spec.environment.get("BARQUE_SIM_EXIT_CODE").and_then(|code| code.parse().ok());
        if let Some(lifetime) = number("BARQUE_SIM_LIFETIME_MS") {
            behaviour.exit = Some(exit_after(Duration::from_millis(lifetime), 0));
        }
        if let (Some(exit), Some(exit_code)) = (behaviour.exit.as_mut(), exit_code) {
            exit.exit_code = exit_code;
        }
        behaviour.stop_after = number("BARQUE_SIM_STOP_MS").map(Duration::from_millis);
        behaviour
    }

    fn from_command(words: &[&str], memory_limit_mib: u32) -> Self {
        let forever = Self { exit: None, on_stop: OnStop::Die, stop_after: None, line: None };
        let immediately = |code| Some(exit_after(Duration::ZERO, code));
        let prints = |source, words: &[&str]| Self {
            exit: immediately(0),
            line: Some((source, words.join(" "))),
            ..forever.clone()
        };
        match words {
            ["exit", code] => Self { exit: immediately(code.parse().unwrap_or(1)), ..forever },
            ["sleep", seconds] => {
                Self { exit: lifetime(seconds).map(|after| exit_after(after, 0)), ..forever }
            }
            ["echo", words @ ..] => prints(LogSource::Stdout, words),
            ["err", words @ ..] => prints(LogSource::Stderr, words),
            ["trap", code] => Self { on_stop: OnStop::Exit(code.parse().unwrap_or(1)), ..forever },
            ["stubborn"] => Self { on_stop: OnStop::Ignore, ..forever },
            ["alloc", mib]
                if memory_limit_mib > 0 && mib.parse().is_ok_and(|mib: u32| mib > memory_limit_mib) =>
            {
                let exit = NaturalExit { after: Duration::ZERO, exit_code: EXIT_SIGKILL, oom_killed: true };
                Self { exit: Some(exit), ..forever }
            }
            _ => forever,
        }
    }
}

fn exit_after(after: Duration, exit_code: i32) -> NaturalExit {
    NaturalExit { after, exit_code, oom_killed: false }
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
        let behaviour = Behaviour::from_command(&words, 64);
        let exit = behaviour.exit.map(|exit| {
            let oom = if exit.oom_killed { " oom" } else { "" };
            format!("ends after {:?} with {}{oom}", exit.after, exit.exit_code)
        });
        let line = behaviour.line.map(|(source, text)| format!("{source:?} {text:?}, ")).unwrap_or_default();
        expected.assert_eq(&format!(
            "{line}{}, on stop {:?}",
            exit.unwrap_or("for ever".into()),
            behaviour.on_stop
        ));
    }

    #[test]
    fn command_determines_behaviour() {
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
