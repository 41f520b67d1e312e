//! Reinstalls rules that were removed from the host's firewall.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::{CHANGES, RuleGroup};
use crate::NetworkError;

/// Polling, unlike nftables' change notifications, also covers `iptables-legacy` and `sysctl`, and rarely
/// interleaves with a script that rebuilds the firewall rule by rule.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Keeps rules installed in the network namespace in which it was started, until it is dropped. The rules
/// outlive it.
#[derive(Debug)]
pub struct FirewallMonitor {
    _stop: mpsc::Sender<Infallible>,
}

impl FirewallMonitor {
    /// Checks the `expected` rules immediately and then periodically, on a dedicated thread because the
    /// checks block.
    pub(crate) fn start(expected: impl Fn() -> Vec<RuleGroup> + Send + 'static) -> Self {
        let (stop, stopped) = mpsc::channel();
        let run = move || {
            let mut logged = BTreeSet::new();
            loop {
                let errors = repair(&expected);
                for error in errors.difference(&logged) {
                    tracing::warn!(error, "failed to repair the host's firewall; retrying");
                }
                logged = errors;
                if stopped.recv_timeout(CHECK_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        if let Err(error) = std::thread::Builder::new().name("firewall".to_owned()).spawn(run) {
            tracing::error!(%error, "failed to start the firewall monitor: removed rules will not be restored");
        }
        Self { _stop: stop }
    }
}

/// Installs the groups that are missing, and returns the errors.
fn repair(expected: impl Fn() -> Vec<RuleGroup>) -> BTreeSet<String> {
    let _guard = CHANGES.lock();
    let mut restored = Vec::new();
    let mut errors = BTreeSet::new();
    for group in expected() {
        let repaired = match group.is_installed() {
            Ok(true) => continue,
            Ok(false) => group.install(),
            Err(source) => Err(NetworkError::CheckRules { rules: group.to_string(), source }),
        };
        match repaired {
            Ok(()) => restored.push(group.to_string()),
            Err(error) => drop(errors.insert(error.to_string())),
        }
    }
    if !restored.is_empty() {
        let rules = restored.join(", ");
        tracing::warn!(rules, "restored rules that were missing from the host's firewall");
    }
    errors
}
