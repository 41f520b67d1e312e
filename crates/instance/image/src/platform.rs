//! Selects the manifest for this host from a multi-platform image index.

use serde::Deserialize;

/// The platform of a manifest in an index.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Platform {
    pub(crate) os: String,
    pub(crate) architecture: String,
    pub(crate) variant: Option<String>,
}

/// Returns this host's CPU architecture as image configurations name it.
pub(crate) fn host_architecture() -> &'static str {
    canonical_architecture(std::env::consts::ARCH)
}

/// Maps the kernel's name of an architecture, which some image builders use, to the OCI name.
pub(crate) fn canonical_architecture(name: &str) -> &str {
    match name {
        "x86_64" | "x86-64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

/// Returns the manifests for this host, best first: the baseline variant, which every CPU supports, then the
/// other variants from the lowest, then manifests without a platform. Attestations have the platform
/// `unknown/unknown`, so they never match.
pub(crate) fn supported<T>(manifests: &[T], platform: impl Fn(&T) -> Option<Platform>) -> Vec<&T> {
    let rank = |manifest: &T| {
        let Some(Platform { os, architecture, variant }) = platform(manifest) else {
            return Some((true, None));
        };
        let baseline = if host_architecture() == "arm64" { "8" } else { "1" };
        let variant = variant.filter(|name| !name.is_empty() && name.trim_start_matches('v') != baseline);
        let matches = os == "linux" && canonical_architecture(&architecture) == host_architecture();
        matches.then_some((false, variant))
    };
    let mut supported: Vec<&T> = manifests.iter().filter(|manifest| rank(manifest).is_some()).collect();
    supported.sort_by_key(|manifest| rank(manifest));
    supported
}
