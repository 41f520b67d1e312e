//! Tests each rule with passing and failing input, to show that every rule can fail.

use expect_test::{Expect, expect};
use std::time::{Duration, Instant};
use xtask::layers::{self, Crate, Import};
use xtask::tidy::{RULES, SourceFile, check_files, deploy, errors, files, size, test_references, words};
use xtask::{Finding, panics, readme, steps};

fn format_findings(findings: &[Finding]) -> String {
    findings.iter().map(|finding| format!("{finding}\n")).collect()
}

/// Checks the findings of the per-file rules for a file at `path` containing `text`.
fn check(path: &str, text: &str, expected: Expect) {
    let file = SourceFile::new(path, text);
    let findings: Vec<Finding> = RULES.iter().flat_map(|(_, rule)| rule(&file)).collect();
    expected.assert_eq(&format_findings(&findings));
}

const GOOD_ROOT: &str = "//! A thing.\n//!\n//! # Invariants\n//! # Not here\n#![no_std]\n";

#[test]
fn accepts_valid_files() {
    check("crates/core/model/src/lib.rs", GOOD_ROOT, expect![""]);
    check("crates/core/model/src/task.rs", "//! Tasks.\n", expect![""]);
    check("crates/barque/src/main.rs", "//! The binary.\n", expect![""]);
}

#[test]
fn limits_file_length() {
    let long = "fn f() {}\n".repeat(size::LINES_MAX + 1);
    let path = "crates/instance/agent/src/x.rs";
    check(
        path,
        &long,
        expect![[r#"
            crates/instance/agent/src/x.rs: 701 non-test lines exceed the limit of 700: split the file into modules by subject
        "#]],
    );
    check(path, &format!("// @generated\n{long}"), expect![""]);
    check("crates/instance/agent/tests/x.rs", &long, expect![""]);
    let half = "fn f() {}\n".repeat(size::LINES_MAX / 2 + 10);
    let with_tests = format!("{half}\n#[cfg(test)]\nmod tests {{\n{half}}}\n");
    check(path, &with_tests, expect![""]);
    check(
        path,
        &format!("{with_tests}{half}"),
        expect![[r#"
            crates/instance/agent/src/x.rs: 721 non-test lines exceed the limit of 700: split the file into modules by subject
        "#]],
    );
}

#[test]
fn string_errors_are_rejected_outside_tests() {
    let lines = |path: &str, text: &str| -> Vec<usize> {
        errors::check(&SourceFile::new(path, text)).iter().map(|finding| finding.line).collect()
    };
    let path = "crates/instance/agent/src/x.rs";
    for rejected in [
        "fn f() -> Result<(), String> {}",
        "fn f() -> Result<(u8, [u8; 2]), &'static str> {}",
        "fn f() -> Result<\n    BTreeMap<u8, u8>,\n    String,\n> {}",
        "fn f() -> Result<Result<u8, String>, Error> {}",
        "type Outcome = Result<fn() -> u8, String>;",
        "type Err = String;",
        "type Error = String;",
    ] {
        assert_eq!(lines(path, &format!("//! Header.\n{rejected}\n")), [2], "{rejected}");
        assert!(lines("crates/instance/agent/tests/x.rs", rejected).is_empty(), "{rejected}");
    }
    for accepted in [
        "fn f() -> Result<String, Error> {}",
        "fn f() -> io::Result<(u8, String)> {}",
        "fn f() -> Result<BTreeMap<u8, String>, Error> {}",
        "// Result<(), String>",
        "#[cfg(test)]\nmod tests {\n    fn f() -> Result<(), String> {}\n}\n",
    ] {
        assert!(lines(path, accepted).is_empty(), "{accepted}");
    }
}

#[test]
fn requires_crate_documentation() {
    check(
        "crates/instance/agent/src/lib.rs",
        "use core::fmt;\n//! # Not here\n",
        expect![[r#"
            crates/instance/agent/src/lib.rs:1: does not start with `//!`: describe the crate's purpose in one sentence
            crates/instance/agent/src/lib.rs:1: crate documentation lacks the `Invariants` part: state the crate's invariants and what is out of scope
        "#]],
    );
    check(
        "crates/barque/src/main.rs",
        "fn main() {}\n",
        expect![[r#"
            crates/barque/src/main.rs:1: does not start with `//!`: describe the crate's purpose in one sentence
        "#]],
    );
}

#[test]
fn reports_unfinished_work_markers() {
    for mark in [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X")] {
        let file = SourceFile::new("crates/instance/agent/src/x.rs", &format!("// {mark}: later\n"));
        assert_eq!(words::check_unfinished(&file).len(), 1, "{mark}");
        let file =
            SourceFile::new("crates/instance/agent/src/x.rs", &format!("let {mark}X = \"a{mark}\";\n"));
        assert_eq!(words::check_unfinished(&file), [], "{mark}");
    }
}

#[test]
fn reports_trailing_whitespace() {
    check(
        "README.md",
        "a \nb\t\nc\n",
        expect![[r#"
            README.md:1: trailing whitespace: remove it (`cargo xtask fix`)
            README.md:2: trailing whitespace: remove it (`cargo xtask fix`)
        "#]],
    );
    check("crates/services/ecs/model/ecs.json", "a \n", expect![""]);
}

#[test]
fn reports_generic_names() {
    check(
        "crates/instance/agent/src/utils.rs",
        "",
        expect![[r#"
            crates/instance/agent/src/utils.rs: `utils` is too generic: name the module after its contents
        "#]],
    );
    check(
        "crates/instance/agent/src/common/mod.rs",
        "",
        expect![[r#"
            crates/instance/agent/src/common/mod.rs: `common` is too generic: name the module after its contents
        "#]],
    );
    check(
        "crates/instance/agent/src/x.rs",
        "    pub(crate) mod helpers {\n",
        expect![[r#"
            crates/instance/agent/src/x.rs:1: `helpers` is too generic: name the module after its contents
        "#]],
    );
}

#[test]
fn requires_reason_for_allowed_lint() {
    check(
        "crates/instance/agent/src/x.rs",
        "#[allow(dead_code)]\nfn f() {}\n// reason = none\n",
        expect![[r#"
            crates/instance/agent/src/x.rs:1: lint allowed without a reason: write `#[expect(LINT, reason = "..")]`
        "#]],
    );
    check(
        "crates/instance/agent/src/x.rs",
        "#![allow(\n    dead_code,\n    reason = \"why\"\n)]\n",
        expect![""],
    );
    check("crates/instance/agent/src/x.rs", "#[expect(dead_code, reason = \"why\")]\n", expect![""]);
}

#[test]
fn reports_sleeps_in_tests() {
    // The name is interpolated so that this file does not violate the rule itself.
    let name = "sleep";
    let sleep = &format!("    tokio::time::{name}(PAUSE).await;\n");
    check(
        "crates/instance/agent/tests/x.rs",
        sleep,
        expect![[r#"
            crates/instance/agent/tests/x.rs:1: sleep in test code: wait for a condition instead, or put `// polls: WHAT` above the sleep of a polling loop
        "#]],
    );
    check(
        "chaos-tests/src/wait.rs",
        &format!("    {name}_until(then).await;\n"),
        expect![[r#"
            chaos-tests/src/wait.rs:1: sleep in test code: wait for a condition instead, or put `// polls: WHAT` above the sleep of a polling loop
        "#]],
    );
    check(
        "crates/instance/agent/src/x.rs",
        &format!("#[cfg(test)]\nmod tests {{\n{sleep}}}\n"),
        expect![[r#"
            crates/instance/agent/src/x.rs:3: sleep in test code: wait for a condition instead, or put `// polls: WHAT` above the sleep of a polling loop
        "#]],
    );
    check("crates/instance/agent/src/x.rs", sleep, expect![""]);
    check(
        "crates/instance/agent/tests/x.rs",
        &format!("    // polls: the leader,\n    // until there is one.\n{sleep}"),
        expect![""],
    );
    check(
        "crates/instance/agent/tests/x.rs",
        &format!("// {name}(1)\nclock.{name}(1);\nrun(\"{name}(1)\");\n"),
        expect![""],
    );
}

#[test]
fn requires_no_std_in_pure_crates() {
    check(
        "crates/core/model/src/lib.rs",
        &GOOD_ROOT.replace("#![no_std]", ""),
        expect![[r#"
            crates/core/model/src/lib.rs:1: pure crate lacks `#![no_std]`: add it, and use `core` and `alloc`
        "#]],
    );
    check(
        "crates/core/state/src/x.rs",
        "extern crate std;\n",
        expect![[r#"
            crates/core/state/src/x.rs:1: pure crate imports `std`: use `core` and `alloc`, and pass anything else in as an argument
        "#]],
    );
    check("crates/core/state/src/x.rs", "#[cfg(test)]\nextern crate std;\n", expect![""]);
    check("crates/instance/agent/src/x.rs", "extern crate std;\n", expect![""]);
}

#[test]
fn requires_workspace_dependencies_with_reason() {
    let text =
        "[workspace.dependencies]\nours = { path = \"x\" }\n\n# Why.\na = \"1\"\nb = \"1\"\n\nc = \"1\"\n";
    check(
        "Cargo.toml",
        text,
        expect![[r#"
            Cargo.toml:8: dependency has no reason: add a comment above it that explains why it is used
        "#]],
    );
    let text = "[package]\nname = \"x\"\n[dependencies]\na.workspace = true\nb = \"1\"\n[dev-dependencies]\n\
                c = { workspace = true, features = [\"x\"] }\nbarque-state = { workspace = true, features = [\"x\"] }\n";
    check(
        "crates/instance/agent/Cargo.toml",
        text,
        expect![[r#"
            crates/instance/agent/Cargo.toml:5: dependency is not inherited: declare it in the workspace's Cargo.toml and write `.workspace = true`
            crates/instance/agent/Cargo.toml:7: dependency selects features: select them in the workspace's Cargo.toml
        "#]],
    );
}

#[test]
fn reports_host_specific_paths() {
    let host_paths = ["/srv/clone".to_owned()];
    let bad =
        SourceFile::new("README.md", "see `/srv/clone/x`\nand ok/srv/clone/x /srv/cloned/x /srv/clone\n");
    expect![[r#"
        README.md:1: `/srv/clone` is specific to this host: take the path from an argument or use a temporary directory
    "#]].assert_eq(&format_findings(&words::check_machine_paths(&[bad], &host_paths)));
    assert!(!files::machine_paths(&xtask::root()).is_empty());
}

#[test]
fn checks_top_level_entries() {
    let paths =
        ["Cargo.toml", "Cargo.lock", "LICENSE", "crates/x", "docs/y.md", ".ci/run", "deploy/x", "proto/x"];
    expect![[r#"
        docs: is not allowed at the top level: move it into crates, deploy or chaos-tests
        README.md: is missing from the top level of the repository
        chaos-tests: is missing from the top level of the repository
    "#]]
    .assert_eq(&format_findings(&files::check_top_level(&paths)));
}

#[test]
fn reports_orphan_files_and_unlisted_crates() {
    let good = [
        SourceFile::new("crates/a/src/lib.rs", &format!("{GOOD_ROOT}mod b;\npub mod c;\n")),
        SourceFile::new("crates/a/src/b.rs", "mod d;\n"),
        SourceFile::new("crates/a/src/b/d.rs", ""),
        SourceFile::new("crates/a/src/c/mod.rs", ""),
        SourceFile::new("crates/a/tests/free.rs", ""),
        SourceFile::new("crates/a/Cargo.toml", ""),
    ];
    let crate_findings = |files: &[SourceFile]| -> Vec<Finding> {
        check_files(files).into_iter().filter(|finding| finding.path.starts_with("crates/")).collect()
    };
    assert_eq!(crate_findings(&good), []);
    let mut bad = good.to_vec();
    bad.push(SourceFile::new("crates/a/src/orphan.rs", ""));
    bad.push(SourceFile::new("crates/a/src/b/orphan.rs", ""));
    bad.push(SourceFile::new("crates/README.md", "| `model` |\n"));
    expect![[r#"
        crates/README.md: crate `a` is not listed: add a line for it
        crates/a/src/orphan.rs: is never compiled: add `mod orphan;` to its parent module, or delete the file
        crates/a/src/b/orphan.rs: is never compiled: add `mod orphan;` to its parent module, or delete the file
    "#]]
    .assert_eq(&format_findings(&crate_findings(&bad)));
}

#[test]
fn reports_unknown_options_in_deploy_files() {
    let mut files = vec![
        SourceFile::new("crates/barque/src/main.rs", ""),
        SourceFile::new("deploy/x.toml", "# A key.\ndata_dir = \"/x\"\nnone = 1\n\n[[lists]]\n"),
        SourceFile::new(
            "deploy/x.service",
            "[Service]\nExecStart=/x/barque server --data-dir --no-such-thing\n",
        ),
    ];
    assert_eq!(deploy::check(&files), []);
    files.push(SourceFile::new("crates/barque/src/config.rs", "struct Config { data_dir: PathBuf }"));
    expect![[r#"
        deploy/x.toml:3: `none` is not an option or key of crates/barque: correct or remove it
        deploy/x.toml:5: `lists` is not an option or key of crates/barque: correct or remove it
        deploy/x.service:2: `no_such_thing` is not an option or key of crates/barque: correct or remove it
    "#]]
    .assert_eq(&format_findings(&deploy::check(&files)));
}

#[test]
fn reports_references_to_missing_tests() {
    let page = "`x::y`\n## What must not happen\n| `a::b::holds` `a::holds_too` |\n| `a::b::lost` `a::b::plain` |\n## Else\n`x::y`\n";
    let files = [
        SourceFile::new("chaos-tests/README.md", page),
        SourceFile::new(
            "crates/core/a/src/b/tests.rs",
            "#[test]\n#[ignore]\nfn holds() {}\n\nfn plain() {}\n",
        ),
        SourceFile::new(
            "crates/core/a/src/lib.rs",
            "mod tests {\n    #[tokio::test]\n    async fn holds_too() {}\n}\n",
        ),
    ];
    expect![[r#"
        chaos-tests/README.md:4: test `a::b::lost` does not exist: cite an existing test, or state that there is none
        chaos-tests/README.md:4: test `a::b::plain` does not exist: cite an existing test, or state that there is none
    "#]]
    .assert_eq(&format_findings(&test_references::check(&files)));
}

fn workspace(edges: &[(&str, &[&str])]) -> Vec<Crate> {
    let import = |name: &&str| Import {
        name: name.trim_end_matches('?').to_owned(),
        is_dev_dependency: name.ends_with('?'),
    };
    let mut crates: Vec<Crate> = edges
        .iter()
        .map(|(name, imports)| Crate {
            name: (*name).into(),
            group: "base".into(),
            imports: imports.iter().map(import).collect(),
        })
        .collect();
    for (name, _) in layers::LAYERS {
        if !crates.iter().any(|krate| krate.name == name) {
            crates.push(Crate { name: name.into(), group: "base".into(), imports: Vec::new() });
        }
    }
    crates
}

#[test]
fn enforces_dependency_layers() {
    let good = workspace(&[
        ("barque-state", &["barque-model", "thiserror", "proptest?"]),
        ("barque-consensus", &["barque-storage", "openraft", "tokio"]),
        ("barque-gateway", &["barque-operations", "barque-control?"]),
        ("barque-records", &["sled"]),
    ]);
    assert_eq!(layers::check(&good), []);
    let bad = workspace(&[
        ("barque-model", &["barque-state", "serde"]),
        ("barque-state", &["barque-codec?", "tokio"]),
        ("barque-controller", &["barque-agent"]),
        ("barque-gateway", &["barque-control", "openraft", "sled"]),
        ("barque-agent", &["bollard", "libcontainer", "oci-client", "raft-engine"]),
        ("barque-stray", &["barque-model"]),
    ]);
    expect![[r#"
        barque-model: layer 0 depends on barque-state in higher layer 1: move the type to a lower layer, or invert the dependency with a trait
        barque-model: is pure but depends on serde: pass the result in as an argument, or move the code to a crate in layer 3 or above
        barque-state: layer 1 depends on barque-codec in higher layer 3: move the type to a lower layer, or invert the dependency with a trait
        barque-state: is pure but depends on tokio: pass the result in as an argument, or move the code to a crate in layer 3 or above
        barque-controller: depends on barque-agent, which is also in layer 6: move shared code to a lower layer and wiring code to barque
        barque-gateway: depends on barque-control, which is also in layer 8: move shared code to a lower layer and wiring code to barque
        barque-gateway: depends on openraft, which only barque-storage and barque-consensus may use: propose and read through barque-consensus
        barque-gateway: depends on sled, which only barque-records may use: store records in barque-records, and state in memory or in the log through barque-replica
        barque-agent: depends on bollard, which only barque-runtime-docker may use: use the trait of barque-runtime
        barque-agent: depends on libcontainer, which only barque-runtime-oci may use: use the trait of barque-runtime
        barque-agent: depends on oci-client, which only barque-image may use: use the image store of barque-image
        barque-agent: depends on raft-engine, which only barque-storage may use: use the log of barque-storage
        barque-stray: has no layer: assign one in crates/dev/xtask/src/layers.rs and in crates/README.md
    "#]].assert_eq(&format_findings(&layers::check(&bad)));
}

#[test]
fn a_group_imports_only_earlier_groups() {
    let check_in_groups = |agent_group: &str, replica_group: &str| {
        let mut crates = workspace(&[("barque-agent", &["barque-replica", "workspace-hack?"])]);
        for (name, group) in
            [("barque-agent", agent_group), ("barque-replica", replica_group), ("workspace-hack", "dev")]
        {
            crates.iter_mut().filter(|krate| krate.name == name).for_each(|krate| krate.group = group.into());
        }
        format_findings(&layers::check(&crates))
    };
    assert_eq!(check_in_groups("instance", "master"), "");
    assert_eq!(check_in_groups("master", "master"), "");
    expect![[r#"
        barque-agent: group master imports barque-replica of the later group instance: move the shared code to an earlier group
    "#]]
    .assert_eq(&check_in_groups("master", "instance"));
    expect![[r#"
        barque-agent: is in the unknown group other: move it to one of core, base, raft, master, instance, api, services, program, barque, dev
    "#]]
    .assert_eq(&check_in_groups("other", "master"));
}

#[test]
fn agent_and_cli_do_not_depend_on_state() {
    let good = workspace(&[("barque-agent", &["barque-codec?"]), ("barque-codec", &["barque-state"])]);
    assert_eq!(layers::check(&good), []);
    let bad = workspace(&[
        ("barque-agent", &["barque-model", "barque-codec"]),
        ("barque-codec", &["barque-state"]),
        ("barque-cli", &["barque-state"]),
    ]);
    expect![[r#"
        barque-agent: must not depend on barque-state (barque-agent -> barque-codec -> barque-state): move the shared types to barque-model
        barque-cli: must not depend on barque-state (barque-cli -> barque-state): move the shared types to barque-model
    "#]]
    .assert_eq(&format_findings(&layers::check(&bad)));
}

#[test]
fn reports_unknown_crates_in_layer_table() {
    let mut crates = workspace(&[]);
    assert_eq!(layers::check(&crates), []);
    crates.retain(|krate| krate.name != "barque-cli");
    expect![[r#"
        barque-cli: is in the layer table but not in the workspace: remove it from the table
    "#]]
    .assert_eq(&format_findings(&layers::check(&crates)));
}

#[test]
fn reads_test_command_from_readme() {
    let command = |readme: &str| readme::test_command(readme).map(|words| words.join(" "));
    assert_eq!(
        command("```\n$ cargo test --workspace # all\n```\n").as_deref(),
        Some("cargo test --workspace")
    );
    assert_eq!(command("Run `cargo test --workspace`, then\n").as_deref(), Some("cargo test --workspace"));
    assert_eq!(command("Run cargo test, or `cargo tests`.\n```\nx cargo test\n```\n"), None);
}

#[test]
fn reports_failed_tests_with_panic_messages() {
    let output = "\
test a::holds ... ok
thread 'a::expects_a_panic' (6) panicked at a.rs:1:1:
as it should
test a::expects_a_panic ... ok

thread 'a::fails' (7) panicked at a.rs:65:5:
assertion failed:
  left: 1
stack backtrace:
   0: begin_unwind
test a::says_nothing ... FAILED
test a::fails ... FAILED
";
    let output: Vec<String> = output.lines().map(Into::into).collect();
    expect![[r"
        a::says_nothing
        a::fails
            a.rs:65:5:
            assertion failed:
              left: 1"]]
    .assert_eq(&panics::summarize_failed_tests(&output).join("\n"));
}

#[test]
fn failed_step_fails_run() {
    let step = |command: &str| steps::Step::new("self-test", command);
    assert!(steps::run_all("self-test", &[step("cargo --version")]));
    assert!(!steps::run_all("self-test", &[step("cargo --version"), step("cargo no-such-command")]));
    assert!(!steps::run_all("self-test", &[step("no-such-program-at-all")]));
}

#[test]
fn kills_stalled_step_and_its_children() {
    let dir = tempfile::tempdir().unwrap();
    let pid = dir.path().join("pid");
    // The background process keeps the output pipe open, like a process leaked by a test.
    let script = format!("sleep 1000 & echo $! > {}; wait", pid.display());
    let mut step = steps::Step::of("self-test", vec!["sh".into(), "-c".into(), script]);
    step.silence_max = Duration::from_secs(1);
    assert!(!steps::run_all("self-test", &[step]));
    let leaked_pid = std::fs::read_to_string(pid).unwrap();
    let stat = format!("/proc/{}/stat", leaked_pid.trim());
    let has_exited = || std::fs::read_to_string(&stat).map_or(true, |state| state.contains(") Z "));
    let start = Instant::now();
    while !has_exited() {
        assert!(start.elapsed() < Duration::from_secs(60), "the killed process is still running");
        // polls: the killed process, which exits only once it is scheduled.
        std::thread::sleep(Duration::from_millis(10));
    }
}
