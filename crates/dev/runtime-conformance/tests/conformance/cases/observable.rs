//! The differential test: a process observes the same container as on Docker Engine.
//!
//! The reference is `docker run` with the arguments that correspond to the ECS agent's request, so that it is
//! independent of Barque's Docker runtime. That runtime is compared with the reference too. A difference fails
//! the case unless the documentation lists its key. `BARQUE_SHOW_DIFFERENCES=1` prints the listed ones.

mod definitions;
pub(crate) mod reference;

use std::collections::{BTreeMap, BTreeSet};

use barque_runtime::{ContainerSpec, ExecSpec, NetworkMode, SandboxSpec};

use crate::backend::Kind;
use crate::fixture::{Fixture, exited, finish};
pub(crate) use definitions::CASES;

const DOCUMENTATION: &str = include_str!("../../../../../../deploy/docs/reference/docker-differences.md");

/// What a process has observed, by key.
type Observations = BTreeMap<String, String>;

/// One container, described both to a runtime and to `docker run`.
struct Definition {
    fixture: Fixture,
    sandbox: SandboxSpec,
    container: ContainerSpec,
    /// Whether the observer runs in an exec session instead of as the container's command.
    is_exec: bool,
}

impl Definition {
    fn new(fixture: Fixture) -> Self {
        let container = ContainerSpec { image: reference::image_name(), ..fixture.spec("app", &[]) };
        Self { sandbox: fixture.sandbox(NetworkMode::Bridge), container, fixture, is_exec: false }
    }

    /// Runs the container on the runtime and with `docker run OPTIONS`, and compares the observations.
    async fn compare(mut self, options: &str) {
        if self.is_exec {
            self.container.command = vec!["hold".to_owned()];
        }
        let expected = parse(&reference::observe(options, &self.container.command, self.is_exec).await);
        let actual = parse(&self.observe().await);
        let mut listed = Vec::new();
        let mut unlisted = Vec::new();
        for key in expected.keys().chain(actual.keys()).collect::<BTreeSet<_>>() {
            let expected = expected.get(key);
            let actual = actual.get(key);
            if expected != actual {
                let key = &self.qualify(key);
                let list =
                    if is_listed(self.fixture.backend.kind(), key) { &mut listed } else { &mut unlisted };
                list.push(format!("  {key}: Docker {expected:?}, runtime {actual:?}"));
            }
        }
        if std::env::var_os("BARQUE_SHOW_DIFFERENCES").is_some() {
            println!("docker run {options}: {} observations\n{}", expected.len(), listed.join("\n"));
        }
        assert!(unlisted.is_empty(), "differences that are not documented:\n{}", unlisted.join("\n"));
    }

    /// Renames the keys whose difference is acceptable for some definitions only.
    fn qualify(&self, key: &str) -> String {
        // RLIMIT_STACK, RLIMIT_CORE and RLIMIT_NOFILE, which the definition with ulimits sets.
        if !self.container.linux.ulimits.is_empty() && ["limit/3", "limit/4", "limit/7"].contains(&key) {
            format!("requested-{key}")
        } else if self.container.privileged && key.starts_with("status/Cap") {
            format!("privileged-{key}")
        } else {
            key.to_owned()
        }
    }

    async fn observe(&self) -> String {
        let Self { fixture, sandbox, container, .. } = self;
        fixture.backend.load(reference::archive().await).await;
        fixture.runtime.create_sandbox(sandbox).await.expect("create the sandbox");
        if self.is_exec {
            fixture.run(container).await;
            let exec = ExecSpec { command: vec!["/observer".to_owned()], ..ExecSpec::default() };
            return finish(fixture.runtime.exec(&container.id, exec).await.expect("execute")).await.stdout;
        }
        let (status, output) = fixture.output_of(container).await;
        assert_eq!(status, exited(0), "{output}");
        output
    }
}

/// Parses the observer's output, and replaces the values that identify one container by placeholders.
fn parse(output: &str) -> Observations {
    let pairs = output.lines().filter_map(|line| line.trim_end().split_once('\t'));
    let mut observations: Observations = pairs.map(|(key, value)| (key.into(), value.into())).collect();
    assert!(observations.contains_key("end"), "the observer did not finish: {output}");
    let is_generated =
        |name: &String| name.len() == 12 && name.chars().all(|digit| digit.is_ascii_hexdigit());
    let hostname = observations.get("hostname").cloned().filter(is_generated);
    let address = observations.get("address").cloned();
    for (key, value) in &mut observations {
        for (unique, placeholder) in [(&hostname, "ID"), (&address, "ADDRESS")] {
            if let Some(unique) = unique {
                *value = value.replace(unique, placeholder);
            }
        }
        if key.starts_with("mount/") {
            // Some versions of runc set the mode of a tmpfs after mounting it. The key `file/` covers the mode.
            *value =
                value.split(',').filter(|option| !option.starts_with("mode=")).collect::<Vec<_>>().join(",");
        }
        if let Some(name) = key.strip_prefix("namespace/") {
            let of_host = std::fs::read_link(format!("/proc/self/ns/{name}")).expect("read the namespace");
            *value = if of_host.as_os_str() == value.as_str() { "host" } else { "private" }.to_owned();
        }
    }
    observations
}

/// Returns whether the last column of the runtime's table in the documentation has a pattern for the key.
fn is_listed(kind: Kind, key: &str) -> bool {
    let heading = if kind == Kind::Docker { "## The `docker` runtime" } else { "## The process" };
    let section = DOCUMENTATION.lines().skip_while(|line| *line != heading).skip(1);
    let rows = section.take_while(|line| !line.starts_with("## ")).filter(|line| line.starts_with('|'));
    let mut patterns =
        rows.filter_map(|row| row.rsplit('|').nth(1)).flat_map(|keys| keys.split('`').skip(1).step_by(2));
    patterns.any(|pattern| match pattern.split_once('*') {
        Some((prefix, suffix)) => key.starts_with(prefix) && key.ends_with(suffix),
        None => key == pattern,
    })
}
