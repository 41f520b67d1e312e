//! `cargo xtask verify`: runs the CI tier, the full tier, or shards of the full tier.
//!
//! The CI tier is the shards `default`, `lints` and `ci`, followed by other labelled tests while its time lasts.
//! Their order rotates daily, so a local run checks the same tests as the CI run that follows it.

mod inventory;
pub(crate) mod libtest;
mod runner;
pub mod shard;
mod tally;

use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use clap::Args;
use clap::builder::PossibleValuesParser;

use self::runner::Runner;
use self::shard::{Content, Shard};
use self::tally::Tally;
use crate::steps::format_duration;

/// Options of `cargo xtask verify`.
#[derive(Debug, Args)]
pub struct Options {
    /// Run the full tier, which is every shard.
    #[arg(long, group = "selection")]
    full: bool,
    /// Run only these shards of the full tier.
    #[arg(long, group = "selection", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(shard::ALL.iter().map(|shard| shard.name)))]
    shard: Vec<String>,
    /// After the fixed part of the CI tier, start tests in rotation until the run has taken this many minutes.
    #[arg(long, value_name = "MINUTES", default_value_t = 0, conflicts_with = "selection")]
    rotate_until_minute: u16,
    /// Select where the rotation starts. The default is the number of days since 1970 in UTC.
    #[arg(long, conflicts_with = "selection")]
    round: Option<usize>,
    /// Count a test or conformance case that is ignored with `needs NEED` as not run instead of failed.
    #[arg(long, value_name = "NEED", env = "BARQUE_TEST_WAIVE", value_delimiter = ',')]
    waive: Vec<String>,
}

impl Options {
    fn is_ci_tier(&self) -> bool {
        !self.full && self.shard.is_empty()
    }
}

/// The result of one shard.
struct Row {
    shard: &'static Shard,
    elapsed: Duration,
    tally: Tally,
}

/// Runs the selection, and ends with the numbers of tests that passed, failed and did not run. Returns whether no
/// test failed.
#[must_use]
pub fn run(options: &Options) -> bool {
    let started = Instant::now();
    let shards: Vec<&Shard> = shard::ALL
        .iter()
        .filter(|shard| options.shard.is_empty() || options.shard.iter().any(|name| name == shard.name))
        .collect();

    let mut tests = Vec::new();
    if shards.iter().any(|shard| !matches!(shard.content, Content::Commands(_))) {
        println!("verify: building the tests");
        match inventory::build() {
            Ok(built) => tests = built,
            Err(error) => {
                println!("verify: FAILED, and no test was run: {error:#}");
                return false;
            }
        }
        println!("verify: built in {}; every test is in a tier", format_duration(started.elapsed()));
    }

    let runner = Runner { options, tests };
    let rows = if options.is_ci_tier() {
        run_ci_tier(runner, started + Duration::from_mins(options.rotate_until_minute.into()))
    } else {
        shards.into_iter().map(|shard| run_shard(&runner, shard, None)).collect()
    };
    summarize(rows)
}

fn run_ci_tier(mut runner: Runner<'_>, deadline: Instant) -> Vec<Row> {
    let mut rows = vec![run_shard(&runner, &shard::DEFAULT, None)];

    // Process tests mostly wait, which leaves processor time for the lints.
    let mut lints = None;
    thread::scope(|scope| {
        scope.spawn(|| lints = Some(run_shard(&runner, &shard::LINTS, None)));
        rows.push(run_shard(&runner, &shard::CI, None));
    });
    rows.extend(lints);

    let round = runner.options.round.unwrap_or_else(today);
    println!("verify: rotation of round {round}");
    runner.tests.retain(|test| *test.label.shard != shard::CI);
    rotate(&mut runner.tests, round);

    // The shard of the round's first test runs first.
    let rotating = runner.tests.iter().map(|test| test.label.shard);
    for shard in rotating.chain(shard::ALL) {
        if rows.iter().any(|row| row.shard == shard) {
            continue;
        }
        rows.push(match shard.content {
            Content::Tests { .. } if Instant::now() < deadline => run_shard(&runner, shard, Some(deadline)),
            Content::Tests { .. } | Content::DefaultTier | Content::Commands(_) => {
                Row { shard, elapsed: Duration::ZERO, tally: Tally::not_run(runner.size(shard)) }
            }
        });
    }
    rows
}

/// Moves the first test of `round` to the front. Every test is first once in `tests.len()` rounds, however
/// little time the rotation has.
fn rotate<T>(tests: &mut [T], round: usize) {
    // A prime that exceeds the number of tests has no factor in common with it.
    const STRIDE: usize = 7919;

    if let Some(round) = round.checked_rem(tests.len()) {
        tests.rotate_left(round * STRIDE % tests.len());
    }
}

fn run_shard(runner: &Runner<'_>, shard: &'static Shard, deadline: Option<Instant>) -> Row {
    println!("verify: shard {}", shard.name);

    let started = Instant::now();
    let tally = runner.run(shard, deadline);
    Row { shard, elapsed: started.elapsed(), tally }
}

fn summarize(rows: Vec<Row>) -> bool {
    let mut total = Tally::default();

    println!();
    for Row { shard, elapsed, tally } in rows {
        println!("{:18} {:>7}  {tally}", shard.name, format_duration(elapsed));
        total.add(tally);
    }

    println!();
    for remark in &total.remarks {
        println!("{remark}");
    }

    println!("verify: {total}");
    total.failed == 0
}

fn today() -> usize {
    let days = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() / (24 * 60 * 60);
    usize::try_from(days).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn consecutive_rounds_start_with_every_test() {
        for count in [1, 12, 140] {
            let first = |round| {
                let mut tests: Vec<usize> = (0..count).collect();
                rotate(&mut tests, round);
                tests[0]
            };
            assert_eq!((20_000..20_000 + count).map(first).collect::<BTreeSet<_>>().len(), count);
        }
    }
}
