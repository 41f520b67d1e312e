//! Who may import whom: the layers of `crates/README.md`, and the crates that alone may know a foreign library.

use cargo_metadata::{DependencyKind, MetadataCommand};

use crate::Finding;

/// The crate that unifies features. The tests of any crate may depend on it.
pub const WORKSPACE_HACK: &str = "workspace-hack";

/// Every crate of the workspace with its layer. An import goes downwards.
pub const LAYERS: [(&str, u8); 38] = [
    ("barque-model", 0),
    ("barque-query", 0),
    ("barque-state", 1),
    ("barque-placement", 1),
    ("barque-task-engine", 1),
    ("barque-reconcile", 2),
    ("barque-buggify", 3),
    ("barque-proto", 3),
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
    ("barque-testkit", 9),
    ("barque-simulation", 9),
    ("chaos-tests", 9),
    ("barque-fuzz", 9),
];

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
    ("bollard", &["barque-runtime"], "use the trait of barque-runtime"),
    ("libcontainer", &["barque-runtime"], "use the trait of barque-runtime"),
    ("oci-client", &["barque-runtime"], "use the image store of barque-runtime"),
];

/// A crate of the workspace and what it imports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crate {
    /// The package's name.
    pub name: String,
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
    Ok(metadata
        .packages
        .iter()
        .map(|package| Crate {
            name: package.name.to_string(),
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
            let message = "has no layer: give it one in crates/dev/xtask/src/layers.rs and in crates/README.md";
            findings.push(Finding::new(&each.name, 0, message));
            continue;
        };
        for import in &each.imports {
            let fault = if is_ours(&import.name) {
                check_ours(layer, import)
            } else {
                check_foreign(&each.name, layer, import)
            };
            findings.extend(fault.map(|message| Finding::new(&each.name, 0, message)));
        }
    }
    findings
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
