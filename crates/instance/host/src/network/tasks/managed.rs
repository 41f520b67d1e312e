//! Interfaces that belong to no task. Each has a pinned network namespace, in which other processes open sockets.

use std::fs::File;
use std::path::PathBuf;

use barque_runtime::{Interface, SecurityGroups};

use super::TaskNetworks;
use crate::NetworkError;
use crate::network::bridge::{INTERFACE, with_timeout};
use crate::network::filter::{Vpc, owner_name};
use crate::network::namespace::{Namespace, remove_file};

/// Extension of the file that marks a namespace as connected.
const READY: &str = "ready";

impl TaskNetworks {
    /// Returns the path of the namespace of the interface `id`, once it is connected.
    pub fn interface_namespace(&self, id: &str) -> Option<PathBuf> {
        let namespace = self.namespace_of(id);
        (namespace.path.with_extension(READY).exists() && namespace.open().is_some())
            .then_some(namespace.path)
    }

    /// Creates and connects an interface of the current security groups, unless that has been done.
    pub(super) async fn create_interface(&self, id: &str, interface: &Interface) -> Result<(), NetworkError> {
        if self.interface_namespace(id).is_some() {
            return Ok(());
        }
        let namespace = self.namespace_of(id);
        let marker = namespace.path.with_extension(READY);
        remove_file(&marker)?;
        let _retained = self.retain_vpc(interface).await?;
        let bridge = self.bridge(Vpc::of(interface)?);
        with_timeout(bridge.ensure()).await?;
        bridge.update_rules().await?;
        self.attach(id, interface, namespace.open_or_create().await?).await?;
        File::create(&marker).map(drop).map_err(NetworkError::write_state(&marker))
    }

    /// Removes this agent's interfaces that `groups` does not list, including those from before a restart.
    pub(super) async fn remove_stale_interfaces(&self, groups: &SecurityGroups) -> Result<(), NetworkError> {
        let prefix = format!("{}-", owner_name(&self.owner));
        for name in Namespace::list(&self.config.state) {
            if let Some(id) = name.strip_prefix(&prefix).filter(|id| !groups.interfaces.contains_key(*id)) {
                let namespace = self.namespace_of(id);
                remove_file(&namespace.path.with_extension(READY))?;
                namespace.remove(INTERFACE).await?;
            }
        }
        Ok(())
    }

    fn namespace_of(&self, id: &str) -> Namespace {
        Namespace::new(&self.config.state, &format!("{}-{id}", owner_name(&self.owner)))
    }
}
