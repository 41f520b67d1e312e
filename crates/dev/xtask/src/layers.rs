//! Checks crate dependencies against the layers in `crates/README.md`, and confines certain third-party
//! libraries to the crates that wrap them.

use std::collections::BTreeSet;

use cargo_metadata::{DependencyKind, MetadataCommand};

use crate::Finding;

/// The crate that unifies features. The tests of any crate may depend on it.
pub const WORKSPACE_HACK: &str = "workspace-hack";

/// The crate of shared test helpers. The tests of any crate may depend on it.
const TEST_SUPPORT: &str = "barque-test-support";

/// The only source of users and roles. The tests of any crate may depend on it.
const IAM: &str = "barque-iam";

/// Every workspace crate with its layer. A crate must not depend on a higher layer.
pub const LAYERS: [(&str, u8); 98] = [
    ("barque-model", 0),
    ("barque-query", 0),
    ("barque-rng", 0),
    ("barque-store", 1),
    ("barque-state", 1),
    ("barque-placement", 1),
    ("barque-task-engine", 1),
    ("barque-reconcile", 2),
    ("barque-buggify", 3),
    ("barque-proto", 3),
    ("barque-client", 3),
    ("barque-model-codec", 3),
    ("barque-codec", 3),
    ("barque-shapegen", 3),
    ("barque-identity", 3),
    ("barque-files", 3),
    ("barque-outbound", 3),
    ("barque-seal", 3),
    ("barque-policy", 3),
    ("barque-telemetry", 3),
    ("barque-aws-protocol", 3),
    ("base2histogram", 3),
    (WORKSPACE_HACK, 10),
    (TEST_SUPPORT, 10),
    ("barque-storage", 4),
    ("barque-records", 4),
    ("barque-consensus", 4),
    ("barque-replica", 5),
    ("barque-backup", 5),
    ("barque-blobs", 5),
    ("barque-runtime", 5),
    ("barque-host", 5),
    ("barque-image", 5),
    ("barque-runtime-oci", 5),
    ("barque-runtime-docker", 5),
    ("barque-runtime-sim", 5),
    ("barque-log-driver", 5),
    ("barque-streams", 5),
    ("barque-context", 5),
    ("barque-controller", 6),
    ("barque-dispatcher", 6),
    ("barque-operations", 6),
    ("barque-agent", 6),
    ("barque-service-kit", 7),
    ("barque-elb-client", 7),
    ("barque-volumes", 7),
    ("barque-gateway", 8),
    ("barque-control", 8),
    ("barque-cli", 8),
    ("barque-ecr", 8),
    ("barque-iam", 8),
    ("barque-run-command", 8),
    ("barque-secrets-manager", 8),
    ("barque-ssm", 8),
    ("barque-sts", 8),
    ("barque-proxy-api", 3),
    ("barque-proxy-http", 5),
    ("barque-proxy", 5),
    ("barque-routing", 7),
    ("barque-acm", 8),
    ("barque-cloud-map", 8),
    ("barque-ec2", 8),
    ("barque-elb", 8),
    ("barque-traffic", 8),
    ("barque-scaling", 1),
    ("barque-schedule", 3),
    ("barque-chunks", 7),
    ("barque-compute", 7),
    ("barque-monitoring", 7),
    ("barque-outbox", 7),
    ("barque-logs", 8),
    ("barque-cloudwatch", 8),
    ("barque-application-autoscaling", 8),
    ("barque-autoscaling", 8),
    ("barque-events", 8),
    ("barque-lambda", 8),
    ("barque-efs", 8),
    ("barque-eks", 8),
    ("barque-fis", 8),
    ("barque-compose", 7),
    ("barque-console", 9),
    ("barque-ecs", 9),
    ("barque-services", 9),
    ("barque-daemon", 9),
    ("barque-doctor", 9),
    ("barque-install", 9),
    ("barque-dev", 9),
    ("barque", 9),
    ("barque-bench", 10),
    ("xtask", 10),
    ("barque-seed-runner", 10),
    ("barque-testkit", 10),
    ("barque-simulation", 10),
    ("barque-service-simulation", 10),
    ("chaos-tests", 10),
    ("barque-fuzz", 10),
    ("barque-runtime-conformance", 10),
    ("barque-examples", 10),
];

/// The directories of `crates/`, in dependency order. A crate imports only from its own group and from
/// earlier groups.
const GROUPS: [&str; 10] =
    ["core", "base", "raft", "master", "instance", "api", "services", "program", "barque", "dev"];

/// Pairs of crates in which the first must not depend on the second, directly or transitively, except in
/// tests.
const FORBIDDEN_DEPENDENCIES: [(&str, &str); 3] =
    [("barque-agent", "barque-state"), ("barque-cli", "barque-state"), ("barque-client", "barque-model")];

/// The highest layer that is pure: `no_std`, no clock, no I/O.
pub const PURE_LAYER_MAX: u8 = 2;

/// Layers whose crates must not depend on each other.
const ISOLATED_LAYERS: [u8; 2] = [6, 8];

/// Third-party crates that pure crates may use because they involve no clock, randomness or I/O.
const PURE_DEPENDENCIES: [&str; 4] = ["thiserror", "regex-lite", "rpds", "sha2"];

/// Restricted third-party crates, each with the crates allowed to use it and the alternative for all others.
const RESTRICTED_DEPENDENCIES: [(&str, &[&str], &str); 7] = [
    ("openraft", &["barque-storage", "barque-consensus"], "propose and read through barque-consensus"),
    ("raft-engine", &["barque-storage"], "use the log of barque-storage"),
    (
        "sled",
        &["barque-records"],
        "store records in barque-records, and state in memory or in the log through barque-replica",
    ),
    ("iam-rs", &["barque-policy"], "evaluate policies through barque-policy"),
    ("bollard", &["barque-runtime-docker"], "use the trait of barque-runtime"),
    ("libcontainer", &["barque-runtime-oci"], "use the trait of barque-runtime"),
    ("oci-client", &["barque-image"], "use the image store of barque-image"),
];

/// A workspace crate and its dependencies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crate {
    /// Package name.
    pub name: String,
    /// The directory of `crates/` that contains it. A crate outside `crates/` belongs to `dev`.
    pub group: String,
    /// Direct dependencies, both workspace and third-party.
    pub imports: Vec<Import>,
}

/// A direct dependency.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Import {
    /// Package name.
    pub name: String,
    /// Whether this is a dev-dependency.
    pub is_dev_dependency: bool,
}

/// Returns the workspace crates as reported by Cargo. Reads only manifests, so it needs neither the network
/// nor the lock file.
///
/// # Errors
///
/// Returns an error if `cargo metadata` fails.
pub fn workspace_crates() -> Result<Vec<Crate>, cargo_metadata::Error> {
    let metadata = MetadataCommand::new().manifest_path(crate::root().join("Cargo.toml")).no_deps().exec()?;
    let import = |dependency: &cargo_metadata::Dependency| Import {
        name: dependency.name.clone(),
        is_dev_dependency: dependency.kind == DependencyKind::Development,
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

/// Returns the layer of a workspace crate.
#[must_use]
pub fn layer_of(name: &str) -> Option<u8> {
    LAYERS.iter().find(|(entry, _)| *entry == name).map(|(_, layer)| *layer)
}

/// Reports every dependency that violates a rule.
#[must_use]
pub fn check(crates: &[Crate]) -> Vec<Finding> {
    let is_workspace_crate = |name: &str| crates.iter().any(|member| member.name == name);
    let stale_entries = LAYERS.iter().filter(|(name, _)| !is_workspace_crate(name));
    let mut findings: Vec<Finding> = stale_entries
        .map(|(name, _)| {
            Finding::new(name, 0, "is in the layer table but not in the workspace: remove it from the table")
        })
        .collect();
    for member in crates {
        let Some(layer) = layer_of(&member.name) else {
            let message =
                "has no layer: assign one in crates/dev/xtask/src/layers.rs and in crates/README.md";
            findings.push(Finding::new(&member.name, 0, message));
            continue;
        };
        if !GROUPS.contains(&member.group.as_str()) {
            let message =
                format!("is in the unknown group {}: move it to one of {}", member.group, GROUPS.join(", "));
            findings.push(Finding::new(&member.name, 0, message));
        }
        for import in &member.imports {
            let violation = if let Some(imported) = crates.iter().find(|other| other.name == import.name) {
                check_workspace_dependency(layer, import)
                    .or_else(|| check_groups(member, imported, import))
                    .or_else(|| check_service(member, import))
            } else {
                check_third_party_dependency(&member.name, layer, import)
            };
            findings.extend(violation.map(|message| Finding::new(&member.name, 0, message)));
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
        .filter(|import| !import.is_dev_dependency)
        .find_map(|import| dependency_path(crates, &import.name, to, visited))?;
    Some(format!("{from} -> {rest}"))
}

fn serves_all_tests(name: &str) -> bool {
    [WORKSPACE_HACK, TEST_SUPPORT, IAM].contains(&name)
}

fn check_groups(importer: &Crate, imported: &Crate, import: &Import) -> Option<String> {
    let position = |each: &Crate| GROUPS.iter().position(|group| *group == each.group);
    let is_exempt =
        serves_all_tests(&import.name) && (import.is_dev_dependency || import.name == WORKSPACE_HACK);
    (!is_exempt && position(imported)? > position(importer)?).then(|| {
        format!(
            "group {} imports {} of the later group {}: move the shared code to an earlier group",
            importer.group, imported.name, imported.group
        )
    })
}

/// Checks that a change to an ECS operation rebuilds no other service.
fn check_service(importer: &Crate, import: &Import) -> Option<String> {
    let is_service = importer.group == "services" || importer.name == "barque-service-kit";
    let imports_operations = import.name == "barque-operations" && !import.is_dev_dependency;

    (is_service && imports_operations && importer.name != "barque-ecs")
        .then(|| "depends on barque-operations: use barque-context or Services::invoke".to_owned())
}

fn check_workspace_dependency(layer: u8, import: &Import) -> Option<String> {
    let name = &import.name;
    if serves_all_tests(name) && import.is_dev_dependency {
        return None;
    }
    let dependency_layer = layer_of(name)?;
    if dependency_layer > layer {
        return Some(format!(
            "layer {layer} depends on {name} in higher layer {dependency_layer}: move the type to a \
             lower layer, or invert the dependency with a trait"
        ));
    }
    let is_forbidden_sibling =
        dependency_layer == layer && ISOLATED_LAYERS.contains(&layer) && !import.is_dev_dependency;
    is_forbidden_sibling.then(|| {
        format!(
            "depends on {name}, which is also in layer {layer}: move shared code to a lower layer and \
         wiring code to barque"
        )
    })
}

fn check_third_party_dependency(name: &str, layer: u8, import: &Import) -> Option<String> {
    if import.is_dev_dependency {
        return None;
    }
    let dependency = &import.name;
    if layer <= PURE_LAYER_MAX && !PURE_DEPENDENCIES.contains(&dependency.as_str()) {
        return Some(format!(
            "is pure but depends on {dependency}: pass the result in as an argument, or move the code \
             to a crate in layer 3 or above"
        ));
    }
    let (_, owners, alternative) =
        RESTRICTED_DEPENDENCIES.iter().find(|(restricted, _, _)| restricted == dependency)?;
    (!owners.contains(&name)).then(|| {
        format!("depends on {dependency}, which only {} may use: {alternative}", owners.join(" and "))
    })
}
