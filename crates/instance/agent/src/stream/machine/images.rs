//! Lists and removes the images of the host.

use super::access::{MachineAccess, send_output};
use crate::cleanup::full_name;
use crate::engine::Shared;
use crate::stream::error::StreamError;
use crate::stream::frames::{CallerSender, Outcome};

pub(super) async fn list(shared: &Shared, access: &MachineAccess, caller: &CallerSender) -> Outcome {
    let mut images =
        Vec::from_iter(stored(access).await?.iter().map(|(local, size)| (public_name(shared, local), *size)));
    images.sort();
    images.dedup_by(|left, right| left.0 == right.0);

    for (reference, size_bytes) in images {
        send_output(caller, format!("{reference} {size_bytes}\n")).await?;
    }
    Ok(0)
}

pub(super) async fn remove(shared: &Shared, access: &MachineAccess, image: &str) -> Outcome {
    let image = full_name(image);

    for (local, _) in stored(access).await?.iter().filter(|(local, _)| public_name(shared, local) == image) {
        let _guard = shared.pulls.lock_image(local).await;
        shared.runtime.remove_image(local).await?;
    }
    Ok(0)
}

async fn stored(access: &MachineAccess) -> Result<Vec<(String, u64)>, StreamError> {
    match &access.images {
        Some(store) => store.list().await.map_err(StreamError::Provider),
        None => Ok(Vec::new()),
    }
}

/// Returns the name that tasks use. The runtime knows images of the built-in registry by the address of a relay.
fn public_name(shared: &Shared, local: &str) -> String {
    full_name(shared.builtin_registry.aliases(local).get(1).map_or(local, String::as_str))
}
