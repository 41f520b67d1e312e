//! The shards of the full tier, and the labels that assign tests to them.
//!
//! A test without `#[ignore]` is in the default tier. The reason of an ignored test is its label:
//!
//! ```text
//! #[ignore = "ci: needs Docker"]
//! #[ignore = "full/faults: slow"]
//! #[ignore = "full/kubernetes: known failure: kubernetes case 2"]
//! ```

/// A part of the full tier. Split a shard that takes more than 30 minutes on two cores once the tests are built.
#[derive(Debug, PartialEq, Eq)]
pub struct Shard {
    /// The value of `--shard`.
    pub name: &'static str,
    /// What the shard runs.
    pub content: Content,
}

/// What a shard runs.
#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// The README's test command.
    DefaultTier,
    /// The tests whose label names the shard.
    Tests {
        /// Number of tests that run at once.
        jobs: usize,
    },
    /// Commands, each with its name. A command counts as one test.
    Commands(&'static [(&'static str, &'static str)]),
}

/// The default tier.
pub const DEFAULT: Shard = Shard { name: "default", content: Content::DefaultTier };

/// The tests beyond the default tier that every CI run includes.
pub const CI: Shard = tests("ci", 2);

/// The lints. CI runs them beside tests, which the lowest priority keeps from starving.
pub const LINTS: Shard = commands(
    "lints",
    &[
        ("fmt", "nice -n 19 cargo fmt --all --check"),
        ("clippy", "nice -n 19 cargo clippy --quiet --workspace --all-targets -- -D warnings"),
    ],
);

/// All shards. Together they are the full tier.
pub const ALL: &[Shard] = &[
    DEFAULT,
    LINTS,
    CI,
    tests("faults", 2),
    tests("runtimes", 2),
    tests("services", 2),
    tests("clients", 2),
    // Each test of the following shards needs both cores at times.
    tests("load", 1),
    tests("machines", 1),
    tests("operations", 1),
    tests("kubernetes", 1),
    tests("kubernetes-faults", 1),
    commands(
        "cgroup-v2",
        &[
            ("cgroup-v2", "cargo xtask cgroup-v2"),
            ("latency", "cargo xtask latency"),
            ("nfs", "cargo xtask nfs"),
            ("wireguard", "cargo xtask wireguard"),
        ],
    ),
    commands(
        "rustdoc",
        &[("rustdoc", "env RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-deps --keep-going --quiet")],
    ),
    commands(
        "jemalloc",
        &[("jemalloc", "cargo test --package barque --features jemalloc --test command_line")],
    ),
    commands("logic", &[("logic", "cargo xtask chaos run --seeds 2000"), ("counts", "cargo xtask counts")]),
    commands("full-stack", &[("full-stack", "cargo xtask chaos run --full-stack --seeds 200 --seconds 60")]),
    commands(
        "service-loops",
        &[("service-loops", "cargo xtask chaos run --services --seeds 200 --seconds 60")],
    ),
    commands("mutants-1", &[("mutants-1", "cargo xtask chaos mutants --part 1 --parts 4")]),
    commands("mutants-2", &[("mutants-2", "cargo xtask chaos mutants --part 2 --parts 4")]),
    commands("mutants-3", &[("mutants-3", "cargo xtask chaos mutants --part 3 --parts 4")]),
    commands("mutants-4", &[("mutants-4", "cargo xtask chaos mutants --part 4 --parts 4")]),
];

const fn tests(name: &'static str, jobs: usize) -> Shard {
    Shard { name, content: Content::Tests { jobs } }
}

const fn commands(name: &'static str, commands: &'static [(&'static str, &'static str)]) -> Shard {
    Shard { name, content: Content::Commands(commands) }
}

/// The parsed reason of an ignored test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Label {
    /// The shard that runs the test.
    pub shard: &'static Shard,
    /// The open case because of which the test must fail, such as `kubernetes case 2`.
    pub known_failure: Option<String>,
}

impl Label {
    /// Parses a reason. Returns `None` unless it names a shard of tests and explains why the test is there.
    #[must_use]
    pub fn parse(reason: &str) -> Option<Self> {
        let (tier, explanation) = reason.split_once(": ")?;
        let name = if tier == CI.name { tier } else { tier.strip_prefix("full/")? };
        let shard = ALL.iter().find(|shard| shard.name == name)?;

        let known_failure = explanation.strip_prefix("known failure: ").map(str::to_owned);
        let is_explained = match &known_failure {
            Some(case) => case.ends_with(|last: char| last.is_ascii_digit()),
            None => !explanation.is_empty(),
        };

        let runs_tests = matches!(shard.content, Content::Tests { .. });
        (runs_tests && is_explained).then_some(Self { shard, known_failure })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_names_a_shard_of_tests_and_a_reason() {
        assert_eq!(Label::parse("ci: needs root"), Some(Label { shard: &CI, known_failure: None }));

        let known = Label::parse("full/faults: known failure: operations case 4").unwrap();
        assert_eq!(known.shard.name, "faults");
        assert_eq!(known.known_failure.as_deref(), Some("operations case 4"));

        for reason in
            ["", "slow", "ci: ", "faults: slow", "full/x: slow", "full/lints: slow", "ci: known failure: x"]
        {
            assert_eq!(Label::parse(reason), None, "{reason}");
        }
    }

    #[test]
    fn scheduled_workflow_runs_every_shard() {
        let workflow = std::fs::read_to_string(crate::root().join(".github/workflows/full.yml")).unwrap();
        let matrix = workflow.lines().skip_while(|line| line.trim() != "shard:").skip(1);
        let scheduled: Vec<&str> = matrix.map_while(|line| line.trim().strip_prefix("- ")).collect();

        assert_eq!(scheduled, ALL.iter().map(|shard| shard.name).collect::<Vec<_>>());
    }
}
