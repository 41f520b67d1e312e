//! Keeps from tasks what their security groups do not allow.
//!
//! The rules are in the namespace of the tasks' bridge (`switch`), where no task can change them, and stay there when the agent
//! dies. An agent that comes anew replaces them as a whole, once it has been told what they should be.

mod change;
mod ruleset;
mod transaction;

pub(crate) use ruleset::Place;
pub(crate) use transaction::{Position, Transaction, has_chain, mentions};

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use barque_runtime::{Protocol, SecurityGroups, Traffic, TrafficPeer, TrafficRule};
use sha2::{Digest, Sha256};
use tokio::sync::{Mutex, watch};

use super::interface::port_name;
use super::switch::Switch;
use crate::NetworkError;
use crate::netns::in_new;
use ruleset::Ruleset;

/// There as soon as bridges ask the hooks of the Internet protocol.
const BRIDGE_HOOKS: &str = "/proc/sys/net/bridge";

/// A master says what security groups allow before it says what to run, so an agent knows it at once or has no master.
const WORD_TIMEOUT: Duration = Duration::from_secs(10);

/// The rules for the tasks of one agent on one bridge.
#[derive(Debug)]
pub(crate) struct Filter {
    /// Name of its tables: agents that share a machine each have their own.
    table: String,
    /// What groups allow; `None` until somebody has said it.
    allowed: watch::Receiver<Option<Arc<SecurityGroups>>>,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// Tasks by the names of their ports.
    places: BTreeMap<String, Place>,
    /// What the kernel has, and in which namespace; `None` if nobody knows.
    installed: Option<(u64, Ruleset)>,
}

impl Filter {
    /// For the runtime in this directory, which has these tasks already.
    pub(crate) fn new(
        owner: &Path,
        allowed: watch::Receiver<Option<Arc<SecurityGroups>>>,
        tasks: impl IntoIterator<Item = (String, Place)>,
    ) -> Self {
        let digest = Sha256::digest(owner.as_os_str().as_encoded_bytes());
        let table = format!("barque-{}", hex::encode(digest.get(..8).unwrap_or_default()));
        let places = tasks.into_iter().map(|(task, place)| (port_name(&task), place)).collect();
        Self { table, allowed, kept: Mutex::new(Kept { places, ..Kept::default() }) }
    }

    /// Waits until somebody has said what security groups allow, if a task is in any. One that comes before that must not meet a
    /// network that is open, nor must those that were there before it.
    pub(super) async fn await_word(&self, place: &Place) -> Result<(), NetworkError> {
        let kept = self.kept.lock().await;
        if place.groups.is_empty() && kept.places.values().all(|place| place.groups.is_empty()) {
            return Ok(());
        }
        drop(kept);
        let mut allowed = self.allowed.clone();
        let word = tokio::time::timeout(WORD_TIMEOUT, allowed.wait_for(Option::is_some)).await;
        let is_known = word.is_ok_and(|word| word.is_ok());
        is_known.then_some(()).ok_or(NetworkError::SecurityGroupsUnknown)
    }

    /// Takes in a task. Its rules are there when this is done, before its port is.
    pub(super) async fn admit(&self, switch: &Switch, task: &str, place: Place) -> Result<(), NetworkError> {
        let mut kept = self.kept.lock().await;
        kept.places.insert(port_name(task), place);
        self.install(&mut kept, switch).await
    }

    /// Forgets a task whose port is gone.
    pub(super) async fn release(&self, switch: &Switch, task: &str) -> Result<(), NetworkError> {
        let mut kept = self.kept.lock().await;
        // Without knowledge of the others nothing can be said anew; an address without its port does no harm.
        if kept.places.remove(&port_name(task)).is_none() || kept.installed.is_none() {
            return Ok(());
        }
        self.install(&mut kept, switch).await
    }

    /// Forgets a task whose whole network is gone, as after a reboot.
    pub(super) async fn forget(&self, task: &str) {
        self.kept.lock().await.places.remove(&port_name(task));
    }

    /// Groups allow something else than before.
    pub(super) async fn follow(&self, switch: &Switch) -> Result<(), NetworkError> {
        let mut kept = self.kept.lock().await;
        self.install(&mut kept, switch).await
    }

    /// Makes the kernel's rules what they should be.
    async fn install(&self, kept: &mut Kept, switch: &Switch) -> Result<(), NetworkError> {
        let namespace = switch.namespace().and_then(|file| file.metadata().ok()).map(|file| file.ino());
        let namespace = namespace.ok_or(NetworkError::MissingSwitch)?;
        let allowed = self.allowed.borrow().clone().unwrap_or_default();
        let wanted = Ruleset::of(&kept.places, &allowed);
        // Unknown again until the kernel has agreed.
        let installed = kept.installed.take().filter(|(place, _)| *place == namespace);
        let mut transaction = Transaction::new(&self.table);
        change::change(&mut transaction, installed.as_ref().map(|(_, ruleset)| ruleset), &wanted);
        let rejected = NetworkError::install_rules("the rules of the security groups");
        switch.inside(move || async move { transaction.commit().map_err(rejected) }).await?;
        kept.installed = Some((namespace, wanted));
        Ok(())
    }
}

/// Whether this machine can guard tasks with security groups, found out by trying in a namespace that nobody is in.
///
/// # Errors
/// What it lacks.
pub fn probe() -> Result<(), NetworkError> {
    if !Path::new(BRIDGE_HOOKS).exists() {
        // Where the kernel has it as a module, nothing else brings it.
        let _ = Command::new("modprobe").arg("br_netfilter").status();
        // It begins with all bridges, and the machine's firewall may forbid what goes through those of others. Ours ask by themselves.
        let _ = leave_out_bridges(Path::new(BRIDGE_HOOKS));
    }
    if !Path::new(BRIDGE_HOOKS).exists() {
        return Err(NetworkError::MissingBridgeNetfilter);
    }
    let tried = in_new(|| {
        let mut transaction = Transaction::new("barque-probe");
        change::change(&mut transaction, None, &sample());
        transaction.commit()
    });
    tried.map_err(NetworkError::install_rules("nftables test rules"))
}

/// Lets bridges ask the hooks only if each of them is to.
fn leave_out_bridges(hooks: &Path) -> io::Result<()> {
    for family in ["arptables", "ip6tables", "iptables"] {
        fs::write(hooks.join(format!("bridge-nf-call-{family}")), "0")?;
    }
    Ok(())
}

/// Rules of every kind.
fn sample() -> Ruleset {
    let peers = [TrafficPeer::Addresses([10, 0, 0, 0].into(), 8), TrafficPeer::Group("sg-0".to_owned())];
    let traffic = [Traffic::All, Traffic::Icmp, Traffic::Ports(Protocol::Tcp, 80, 90)];
    let rules = [false, true].into_iter().flat_map(|is_egress| {
        let with = |peer: &TrafficPeer| {
            traffic.map(|traffic| TrafficRule { is_egress, traffic, peer: peer.clone() })
        };
        peers.iter().flat_map(with).collect::<Vec<_>>()
    });
    let groups = SecurityGroups {
        rules: BTreeMap::from([("sg-0".to_owned(), rules.collect())]),
        ..Default::default()
    };
    let place = Place { address: [10, 0, 0, 4].into(), groups: vec!["sg-0".to_owned()] };
    Ruleset::of(&BTreeMap::from([("bq0".to_owned(), place)]), &groups)
}

#[cfg(test)]
mod tests;
