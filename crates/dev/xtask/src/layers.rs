//! Who may import whom: the layers of `crates/README.md`, and the crates that alone may know a foreign library.

use std::collections::BTreeSet;

use cargo_metadata::{DependencyKind, MetadataCommand};

use crate::Finding;

/// The crate that unifies features. The tests of any crate may depend on it.
pub const WORKSPACE_HACK: &str = "workspace-hack";

/// Every crate of the workspace with its layer. An import goes downwards.
pub const LAYERS: [(&str, u8); 47] = [
    ("barque-model", 0),
    ("barque-query", 0),
    ("barque-rng", 0),
    ("barque-state", 1),
    ("barque-placement", 1),
    ("barque-task-engine", 1),
    ("barque-reconcile", 2),
    ("barque-buggify", 3),
    ("barque-proto", 3),
    ("barque-model-codec", 3),
    ("barque-codec", 3),
    ("barque-shapegen", 3),
    ("barque-identity", 3),
    ("barque-files", 3),
    ("barque-seal", 3),
    ("barque-policy", 3),
    ("base2histogram", 3),
    (WORKSPACE_HACK, 9),
    ("barque-storage", 4),
    ("barque-records", 4),
    ("barque-consensus", 4),
    ("barque-replica", 5),
    ("barque-backup", 5),
    ("barque-runtime", 5),
    ("barque-host", 5),
    ("barque-image", 5),
    ("barque-runtime-oci", 5),
    ("barque-runtime-docker", 5),
    ("barque-runtime-sim", 5),
    ("barque-log-driver", 5),
    ("barque-streams", 5),
    ("barque-controller", 6),
    ("barque-dispatcher", 6),
    ("barque-operations", 6),
    ("barque-agent", 6),
    ("barque-gateway", 7),
    ("barque-control", 7),
    ("barque-cli", 7),
    ("barque", 8),
    ("barque-bench", 9),
    ("xtask", 9),
    ("barque-seed-runner", 9),
    ("barque-testkit", 9),
    ("barque-simulation", 9),
    ("chaos-tests", 9),
    ("barque-fuzz", 9),
    ("barque-runtime-conformance", 9),
];

/// The directories of `crates/`, in dependency order. A crate imports only from its own group and from earlier groups.
const GROUPS: [&str; 8] = ["core", "base", "raft", "master", "instance", "api", "barque", "dev"];

/// Pairs of crates in which the first must not depend on the second, directly or transitively, except in tests.
const FORBIDDEN_DEPENDENCIES: [(&str, &str); 2] =
    [("barque-agent", "barque-state"), ("barque-cli", "barque-state")];

/// The highest layer that is pure: `no_std`, no clock, no I/O.
pub const PURE_LAYER_MAX: u8 = 2;

/// Layers whose crates must not import each other.
const NOTHING_SIDEWAYS: [u8; 2] = [6, 7];

/// Foreign crates that a pure crate may use: they bring no clock, no randomness and no I/O.
const PURE_MAY_USE: [&str; 3] = ["thiserror", "regex-lite", "sha2"];

/// A foreign crate, the crates that may use it, and what the others use instead.
const OWNED: [(&str, &[&str], &str); 7] = [
    ("openraft", &["barque-storage", "barque-consensus"], "propose and read through barque-consensus"),
    ("raft-engine", &["barque-storage"], "use the log of barque-storage"),
    (
        "sled",
        &["barque-records"],
        "keep records in barque-records, state in memory or in the log through barque-replica",
    ),
    ("iam-rs", &["barque-policy"], "ask barque-policy"),
    ("bollard", &["barque-runtime-docker"], "use the trait of barque-runtime"),
    ("libcontainer", &["barque-runtime-oci"], "use the trait of barque-runtime"),
    ("oci-client", &["barque-image"], "use the image store of barque-image"),
];

/// A crate of the workspace and what it imports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crate {
    /// The package's name.
    pub name: String,
    /// The directory of `crates/` that contains it. A crate outside `crates/` belongs to `dev`.
    pub group: String,
    /// Its direct imports, of ours and foreign ones.
    pub imports: Vec<Import>,
}

/// A direct dependency.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Import {
    /// The package's name.
    pub name: String,
    /// Whether only tests see it.
    pub is_for_tests: bool,
}

/// The crates of this workspace, as cargo sees them. Reads manifests only: it needs neither network nor lock file.
pub fn workspace_crates() -> Result<Vec<Crate>, cargo_metadata::Error> {
    let metadata = MetadataCommand::new().manifest_path(crate::root().join("Cargo.toml")).no_deps().exec()?;
    let import = |dependency: &cargo_metadata::Dependency| Import {
        name: dependency.name.clone(),
        is_for_tests: dependency.kind == DependencyKind::Development,
    };
    let crates_dir = metadata.workspace_root.join("crates");
    let group = |package: &cargo_metadata::Package| {
        let path = package.manifest_path.strip_prefix(&crates_dir).ok();
        path.and_then(|path| path.iter().next()).unwrap_or("dev").to_owned()
    };
    Ok(metadata
        .packages
        .iter()
        .map(|package| Crate {
            name: package.name.to_string(),
            group: group(package),
            imports: package.dependencies.iter().map(import).collect(),
        })
        .collect())
}

/// The layer of a crate of ours.
#[must_use]
pub fn layer_of(name: &str) -> Option<u8> {
    LAYERS.iter().find(|(each, _)| *each == name).map(|(_, layer)| *layer)
}

/// All imports that break a rule.
#[must_use]
pub fn check(crates: &[Crate]) -> Vec<Finding> {
    let is_ours = |name: &str| crates.iter().any(|each| each.name == name);
    let gone = LAYERS.iter().filter(|(name, _)| !is_ours(name));
    let mut findings: Vec<Finding> = gone
        .map(|(name, _)| Finding::new(name, 0, "has a layer but is no crate: remove it from the table"))
        .collect();
    for each in crates {
        let Some(layer) = layer_of(&each.name) else {
            let message =
                "has no layer: give it one in crates/dev/xtask/src/layers.rs and in crates/README.md";
            findings.push(Finding::new(&each.name, 0, message));
            continue;
        };
        if !GROUPS.contains(&each.group.as_str()) {
            let message =
                format!("is in the unknown group {}: move it to one of {}", each.group, GROUPS.join(", "));
            findings.push(Finding::new(&each.name, 0, message));
        }
        for import in &each.imports {
            let fault = if let Some(imported) = crates.iter().find(|other| other.name == import.name) {
                check_ours(layer, import).or_else(|| check_groups(each, imported))
            } else {
                check_foreign(&each.name, layer, import)
            };
            findings.extend(fault.map(|message| Finding::new(&each.name, 0, message)));
        }
    }
    for (from, to) in FORBIDDEN_DEPENDENCIES {
        if let Some(path) = dependency_path(crates, from, to, &mut BTreeSet::new()) {
            let message = format!("must not depend on {to} ({path}): move the shared types to barque-model");
            findings.push(Finding::new(from, 0, message));
        }
    }
    findings
}

/// Returns a chain of non-test dependencies, formatted as `from -> ... -> to`, if one exists.
fn dependency_path<'a>(
    crates: &'a [Crate],
    from: &'a str,
    to: &str,
    visited: &mut BTreeSet<&'a str>,
) -> Option<String> {
    if from == to {
        return Some(to.to_owned());
    }
    if !visited.insert(from) {
        return None;
    }
    let imports = &crates.iter().find(|each| each.name == from)?.imports;
    let rest = imports
        .iter()
        .filter(|import| !import.is_for_tests)
        .find_map(|import| dependency_path(crates, &import.name, to, visited))?;
    Some(format!("{from} -> {rest}"))
}

fn check_groups(importer: &Crate, imported: &Crate) -> Option<String> {
    let position = |each: &Crate| GROUPS.iter().position(|group| *group == each.group);
    // `check_ours` has already restricted the workspace hack to tests and to the top layer.
    (imported.name != WORKSPACE_HACK && position(imported)? > position(importer)?).then(|| {
        format!(
            "group {} imports {} of the later group {}: move the shared code to an earlier group",
            importer.group, imported.name, imported.group
        )
    })
}

fn check_ours(layer: u8, import: &Import) -> Option<String> {
    let name = &import.name;
    if name == WORKSPACE_HACK && import.is_for_tests {
        return None;
    }
    let below = layer_of(name)?;
    if below > layer {
        return Some(format!(
            "layer {layer} imports {name} of layer {below}: imports go only downwards; move the type down, or invert \
             the call with a trait"
        ));
    }
    let is_sideways = below == layer && NOTHING_SIDEWAYS.contains(&layer) && !import.is_for_tests;
    is_sideways.then(|| {
        format!("imports {name} beside it in layer {layer}: what both need belongs below; what joins them, in barque")
    })
}

fn check_foreign(name: &str, layer: u8, import: &Import) -> Option<String> {
    if import.is_for_tests {
        return None;
    }
    let foreign = &import.name;
    if layer <= PURE_LAYER_MAX && !PURE_MAY_USE.contains(&foreign.as_str()) {
        return Some(format!(
            "is pure and imports {foreign}: take what it computes as an argument, or do it in a crate of layer 3 or above"
        ));
    }
    let (_, owners, instead) = OWNED.iter().find(|(owned, _, _)| owned == foreign)?;
    (!owners.contains(&name))
        .then(|| format!("imports {foreign}, which only {} may: {instead}", owners.join(" and ")))
}
