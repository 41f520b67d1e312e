//! Unprivileged network fault injection. A userspace proxy carries every connection of an installation.
//!
//! ```text
//! master-1, agent-2, tests --> 127.0.0.1:PORT --(switch: identify caller, apply link faults)--> 127.0.0.2:PORT, where a master listens
//! ```
//!
//! Masters advertise `127.0.0.1` and bind [`BACKEND_ADDRESS`] (`barque dev --listen`). The switch identifies
//! each caller from the process table, and applies one [`Link`] to its requests and the reverse one to the
//! responses.
//!
//! Faults are those that TCP exposes to programs: data is stalled, delayed or throttled, or the connection is
//! reset mid-frame. Bytes are never lost, reordered or duplicated. Unlike on a real network, connecting over
//! a cut link succeeds and yields a connection that carries nothing.

mod callers;
mod link;
mod proxy;

pub use link::Link;

use callers::Callers;
use link::Links;
use proxy::Proxy;
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// Address that masters bind when they are behind a switch.
pub const BACKEND_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// Name for callers that are neither masters nor agents: the test itself and the CLI.
pub const CLIENT: &str = "client";

/// A proxy in front of all masters of an installation.
#[derive(Debug)]
pub struct Switch {
    links: watch::Sender<Links>,
    callers: Arc<Callers>,
    /// Dedicated runtime, because tests may block their own threads. `None` only during drop.
    runtime: Option<Runtime>,
}

impl Switch {
    /// Starts a switch for the installation in `dir`.
    ///
    /// # Panics
    ///
    /// Panics if the runtime cannot be created.
    #[must_use]
    pub fn start(dir: &Path) -> Self {
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("switch").enable_all().build();
        Self {
            links: watch::Sender::default(),
            callers: Arc::new(Callers::new(dir)),
            runtime: Some(runtime.expect("the simulation thread should start")),
        }
    }

    /// Starts forwarding `port` to `master`.
    ///
    /// # Panics
    ///
    /// Panics if the port is in use.
    pub fn forward(&self, master: &str, port: u16) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("the port should be free");
        let carrier = Proxy {
            master: master.into(),
            port,
            links: self.links.subscribe(),
            callers: Arc::clone(&self.callers),
        };
        if let Some(runtime) = &self.runtime {
            runtime.spawn(carrier.serve(listener));
        }
    }

    /// Sets the link from each of `from` to each of `to`. Also applies to existing connections.
    pub fn set_links<From: AsRef<str>, To: AsRef<str>>(&self, from: &[From], to: &[To], line: Link) {
        self.links.send_modify(|links| {
            for from in from {
                to.iter().for_each(|to| links.set(from.as_ref(), to.as_ref(), line));
            }
        });
    }

    /// Cuts all links between the two sides, in both directions.
    pub fn partition<One: AsRef<str>, Other: AsRef<str>>(&self, left: &[One], right: &[Other]) {
        self.set_links(left, right, Link::CUT);
        self.set_links(right, left, Link::CUT);
    }

    /// Removes all faults. Data that was held back is delivered.
    pub fn heal(&self) {
        self.links.send_modify(|links| *links = Links::default());
    }
}

impl Drop for Switch {
    fn drop(&mut self) {
        // Dropping a runtime blocks, which is not allowed in async tests.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
