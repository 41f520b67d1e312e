//! Runs one shard.

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Options;
use super::inventory::Test;
use super::shard::{Content, Shard};
use super::tally::Tally;
use crate::readme;
use crate::steps::{Finished, Step, format_duration};

/// Maximum time for which tests may print nothing. Some long tests print only when they end.
const TEST_SILENCE_MAX: Duration = Duration::from_secs(25 * 60);

/// Runs shards, given the tests outside the default tier.
pub(super) struct Runner<'a> {
    pub(super) options: &'a Options,
    pub(super) tests: Vec<Test>,
}

impl Runner<'_> {
    /// Runs a shard. No labelled test starts after `deadline`.
    pub(super) fn run(&self, shard: &Shard, deadline: Option<Instant>) -> Tally {
        match shard.content {
            Content::DefaultTier => self.run_default_tier(),
            Content::Tests { jobs } => self.run_tests(shard, jobs, deadline),
            Content::Commands(commands) => {
                let mut tally = Tally::default();
                for (name, command) in commands {
                    tally.add(run_step(&Step::new(name, command), |finished| {
                        Tally::of_command(name, finished)
                    }));
                }
                tally
            }
        }
    }

    /// Returns the number of labelled tests or commands in a shard.
    pub(super) fn size(&self, shard: &Shard) -> usize {
        match shard.content {
            Content::Commands(commands) => commands.len(),
            Content::DefaultTier | Content::Tests { .. } => {
                self.tests.iter().filter(|test| test.label.shard == shard).count()
            }
        }
    }

    fn run_default_tier(&self) -> Tally {
        let text = std::fs::read_to_string(crate::root().join("README.md")).unwrap_or_default();
        let Some(mut command) = readme::test_command(&text) else {
            return Tally::failure("default tier", "README.md has no command that starts with `cargo test`");
        };
        command.insert(2, "--no-fail-fast".to_owned());

        let mut step = Step { silence_max: TEST_SILENCE_MAX, ..Step::of("default", command) };
        if !self.options.is_ci_tier() {
            step.env.push(("PROPTEST_CASES", "512".into()));
        }
        run_step(&step, |finished| Tally::of_default_tier(finished, &self.options.waive))
    }

    fn run_tests(&self, shard: &Shard, jobs: usize, deadline: Option<Instant>) -> Tally {
        let queue = Mutex::new(self.tests.iter().filter(|test| test.label.shard == shard));
        let next = || queue.lock().next();
        let tally = Mutex::new(Tally::default());

        let work = || {
            while let Some(test) = next() {
                let is_late = deadline.is_some_and(|deadline| Instant::now() >= deadline);
                let result = if is_late { Tally::not_run(1) } else { run_test(test, &self.options.waive) };
                tally.lock().add(result);
            }
        };
        thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(work);
            }
        });

        tally.into_inner()
    }
}

/// Runs a test in its own process, so that it has its own log and can be killed alone.
fn run_test(test: &Test, waived: &[String]) -> Tally {
    let command = [&test.executable, "--ignored", "--nocapture", "--exact", &test.name];
    let mut step = Step::of(&test.name, command.map(str::to_owned).to_vec());
    step.dir.clone_from(&test.package_dir);
    step.silence_max = TEST_SILENCE_MAX;
    step.env.push(("CARGO_MANIFEST_DIR", test.package_dir.clone().into()));

    // A test that called `cargo xtask` would wait for the lints to release Cargo's lock.
    let xtask = std::path::Path::new(&test.executable).with_file_name("../xtask");
    step.env.push(("BARQUE_TEST_XTASK", xtask.into()));

    run_step(&step, |finished| Tally::of_test(&test.name, &test.label, finished, waived))
}

/// Runs a step, and prints one line with its result.
fn run_step(step: &Step, count: impl FnOnce(&Finished) -> Tally) -> Tally {
    let started = Instant::now();
    let tally = count(&step.run());

    let status = match (tally.failed, tally.known_failures) {
        (0, 0) => "ok",
        (0, _) => "known",
        _ => "FAILED",
    };
    println!("{status:6} {:>7}  {}", format_duration(started.elapsed()), step.name);
    tally
}
