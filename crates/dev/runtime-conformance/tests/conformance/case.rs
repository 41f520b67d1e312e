//! One promise of the contract, and who has to keep it.

use futures::future::BoxFuture;

use crate::backend::Kind;
use crate::bench::Bench;
use crate::docker_registry;

/// A case of the suite.
pub(crate) struct Case {
    /// The promise, in plain words.
    pub(crate) name: &'static str,
    /// What the runtime must really have.
    pub(crate) needs: Needs,
    /// Fails by panicking.
    pub(crate) run: fn(Bench) -> BoxFuture<'static, ()>,
}

/// What cannot be promised without root, and why.
const NOT_ROOTLESS: &[(&str, &str)] = &[(
    "beyond its memory a container is killed, and the reason is told",
    "memory is bounded by control groups, which are root's",
)];

/// What a case looks at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Needs {
    /// The life of containers: every runtime.
    Life,
    /// Processes, files and networks: not a simulated machine.
    Process,
    /// A registry that people run.
    Registry,
    /// The same, asked by the runtime itself and not by an Engine, which has a configuration of its own for it.
    OwnRegistry,
}

impl Case {
    /// Why a runtime need not keep this promise.
    pub(crate) fn skip(&self, kind: Kind) -> Option<&'static str> {
        let needs_registry = matches!(self.needs, Needs::Registry | Needs::OwnRegistry);
        match kind {
            Kind::Sim if needs_registry => Some("a simulated machine asks no registry"),
            Kind::Docker if self.needs == Needs::OwnRegistry => {
                Some("how an Engine reaches registries is its own affair")
            }
            _ if needs_registry => docker_registry::absence(),
            Kind::Sim if self.needs == Needs::Process => Some("a simulated container has no process"),
            Kind::Rootless => NOT_ROOTLESS.iter().find(|(name, _)| *name == self.name).map(|(_, why)| *why),
            Kind::Sim | Kind::Docker | Kind::Oci => None,
        }
    }
}

/// A table of cases: `"promise" => needs, function;`.
macro_rules! cases {
    ($($name:literal => $needs:ident, $run:ident;)*) => {
        pub(crate) const CASES: &[$crate::case::Case] = &[$($crate::case::Case {
            name: $name,
            needs: $crate::case::Needs::$needs,
            run: |bench| Box::pin($run(bench)),
        },)*];
    };
}
pub(crate) use cases;
