//! Conformance cases, and the runtimes that each applies to.

use futures::future::BoxFuture;

use crate::backend::Kind;
use crate::cases::observable;
use crate::docker_registry;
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

/// Cases that do not apply to rootless mode, with the reason.
const NOT_ROOTLESS: &[(&str, &str)] = &[(
    "exceeding the memory limit is reported as an OOM kill",
    "memory limits need cgroups, which require root",
)];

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
    /// The `oci` runtime as root.
    RootOci,
    /// The `oci` runtime as root, and a Docker Engine that pulls the same images.
    DockerImages,
}

impl Case {
    /// Returns the reason to skip this case for a runtime, if any.
    pub(crate) fn skip(&self, kind: Kind) -> Option<&'static str> {
        let needs_registry = matches!(self.needs, Needs::Registry | Needs::OwnRegistry);
        match kind {
            Kind::Docker | Kind::Oci if self.needs == Needs::Reference => {
                observable::reference::skip_reason()
            }
            _ if self.needs == Needs::Reference => {
                Some("only containers that root runs are compared with Docker's")
            }
            Kind::Oci if self.needs == Needs::DockerImages => observable::reference::skip_reason(),
            _ if matches!(self.needs, Needs::RootOci | Needs::DockerImages) && kind != Kind::Oci => {
                Some("specific to the oci runtime as root")
            }
            Kind::Sim if needs_registry => Some("the simulated runtime does not use registries"),
            Kind::Docker if self.needs == Needs::OwnRegistry => {
                Some("the Docker Engine has its own registry configuration")
            }
            _ if needs_registry => docker_registry::skip_reason(),
            Kind::Sim if self.needs == Needs::Process => Some("a simulated container has no process"),
            Kind::Rootless => {
                NOT_ROOTLESS.iter().find(|(name, _)| *name == self.name).map(|(_, reason)| *reason)
            }
            Kind::Sim | Kind::Docker | Kind::Oci => None,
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
