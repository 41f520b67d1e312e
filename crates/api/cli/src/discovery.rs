//! Adds masters that joined later to a context, so that it outlives the masters that it was created with.

use crate::connection::host;
use crate::context::{Context, Contexts, user_file};
use barque_client::Channel;
use barque_proto::control::v1::GetStatusRequest;
use barque_proto::control::v1::master_service_client::MasterServiceClient;
use std::time::Duration;

/// The file in which this host's master records the gRPC addresses of all masters, one per line.
const LOCAL_MASTERS_FILE: &str = "/var/lib/barque/server/masters";
/// Limits the delay that discovery adds to a command.
const DISCOVERY_TIMEOUT: Duration = Duration::from_millis(500);

/// Appends the addresses (`host:port`) that the context does not list. Returns whether there were any.
pub(crate) fn add_endpoints<'a>(context: &mut Context, masters: impl IntoIterator<Item = &'a str>) -> bool {
    let scheme = if context.identity.is_some() { "https" } else { "http" };
    let count = context.endpoints.len();
    for master in masters.into_iter().filter(|master| !master.is_empty()) {
        if !context.endpoints.iter().any(|address| host(address) == master) {
            context.endpoints.push(format!("{scheme}://{master}"));
        }
    }
    context.endpoints.len() > count
}

/// Adds the masters that this host's master knows to the contexts of its installation. This works while that
/// master is down.
pub(crate) fn add_local_masters(contexts: &mut Contexts) {
    let masters = std::fs::read_to_string(LOCAL_MASTERS_FILE).unwrap_or_default();
    for context in contexts.contexts.values_mut() {
        if context.endpoints.iter().any(|address| masters.lines().any(|master| master == host(address))) {
            add_endpoints(context, masters.lines());
        }
    }
}

/// Stores the masters that `channel` reports in the user's context with the settings `used`, if there is one.
/// Failures are ignored: the caller may lack the permission, and the file may be read-only.
pub(crate) async fn refresh(used: &Context, channel: Channel) -> Option<()> {
    let path = user_file().ok()?;
    // Masters without TLS are on loopback.
    let is_used = |context: &Context| context == used && context.identity.is_some();
    Contexts::load(&path).ok()?.contexts.into_values().find(is_used)?;
    let mut client = MasterServiceClient::new(channel);
    let status = tokio::time::timeout(DISCOVERY_TIMEOUT, client.get_status(GetStatusRequest { stale: true }));
    let masters = status.await.ok()?.ok()?.into_inner().masters;
    // Another command may have changed the file during the call.
    let mut contexts = Contexts::load(&path).ok()?;
    let context = contexts.contexts.values_mut().find(|context| is_used(context))?;
    add_endpoints(context, masters.iter().map(|master| master.grpc.as_str()))
        .then(|| contexts.save(&path).ok())?
}
