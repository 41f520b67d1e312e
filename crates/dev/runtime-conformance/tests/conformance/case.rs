//! Conformance cases, and the runtimes that each applies to.

use barque_test_support::need::Need;
use futures::future::BoxFuture;

use crate::backend::Kind;
use crate::fixture::Fixture;

/// A case of the suite.
pub(crate) struct Case {
    /// A description of the expected behaviour.
    pub(crate) name: &'static str,
    /// What the case requires of the runtime.
    pub(crate) needs: Needs,
    /// The test body, which fails by panicking.
    pub(crate) run: fn(Fixture) -> BoxFuture<'static, ()>,
}

/// The case that does not apply to rootless mode, because memory limits need cgroups.
const NOT_ROOTLESS: &str = "exceeding the memory limit is reported as an OOM kill";

/// The requirement of a case.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Only the container lifecycle, which every runtime supports.
    Life,
    /// Real processes, files and networks, which excludes the simulated runtime.
    Process,
    /// A real registry.
    Registry,
    /// A real registry accessed by Barque's own client rather than by a Docker Engine, which has its own
    /// registry configuration.
    OwnRegistry,
    /// A comparison with a container that the `docker` command runs.
    Reference,
    /// The same comparison with a privileged container.
    PrivilegedReference,
    /// The `oci` runtime as root.
    RootOci,
    /// The `oci` runtime as root, and a Docker Engine that pulls the same images.
    DockerImages,
}

impl Case {
    /// Returns whether the case is part of a runtime's contract. This does not depend on the host.
    pub(crate) fn applies_to(&self, kind: Kind) -> bool {
        match self.needs {
            _ if kind == Kind::Rootless && self.name == NOT_ROOTLESS => false,
            Needs::Life => true,
            Needs::Process | Needs::Registry => kind != Kind::Sim,
            Needs::OwnRegistry => matches!(kind, Kind::Oci | Kind::Rootless),
            Needs::Reference | Needs::PrivilegedReference => matches!(kind, Kind::Oci | Kind::Docker),
            Needs::RootOci | Needs::DockerImages => kind == Kind::Oci,
        }
    }

    /// Returns what the case needs from the host, apart from the runtime.
    pub(crate) fn prerequisites(&self) -> &'static [Need] {
        match self.needs {
            Needs::Life | Needs::Process | Needs::RootOci => &[],
            Needs::Registry | Needs::OwnRegistry => &[Need::Programs(&["docker-registry"])],
            Needs::Reference | Needs::DockerImages => &[Need::Docker],
            Needs::PrivilegedReference => &[Need::Docker, Need::ResourceCapability],
        }
    }
}

/// Defines a table of cases: `"description" => needs, function;`.
macro_rules! cases {
    ($($name:literal => $needs:ident, $run:ident;)*) => {
        pub(crate) const CASES: &[$crate::case::Case] = &[$($crate::case::Case {
            name: $name,
            needs: $crate::case::Needs::$needs,
            run: |fixture| Box::pin($run(fixture)),
        },)*];
    };
}
pub(crate) use cases;
