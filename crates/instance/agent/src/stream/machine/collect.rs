//! Collects the agent's logs and the state of the agent, its tasks and its host into one archive.

use super::access::{MachineAccess, OUTPUT_BYTES_MAX, send_output};
use crate::engine::Shared;
use crate::stream::error::StreamError;
use crate::stream::frames::{CallerSender, Outcome};
use crate::{introspection, naming};
use barque_runtime::ObservedContainer;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tar::{Builder, Header};

pub(super) async fn serve(shared: &Shared, access: &MachineAccess, caller: &CallerSender) -> Outcome {
    let mut files = match &access.binary {
        Some(program) => program.report().await,
        None => Vec::new(),
    };
    let state = serde_json::to_vec_pretty(&state(shared, access).await)
        .map_err(|error| StreamError::Archive(error.into()))?;
    files.push(("state.json".to_owned(), state));
    // Compressing megabytes of logs is CPU-bound.
    let packed = tokio::task::spawn_blocking(move || pack(&files))
        .await
        .map_err(|error| StreamError::Archive(error.into()))?;
    let archive = packed.map_err(StreamError::Archive)?;
    for chunk in archive.chunks(OUTPUT_BYTES_MAX) {
        send_output(caller, chunk).await?;
    }
    Ok(0)
}

/// Returns the agent's view of its own state. It contains no secrets: tasks appear by ID, without their
/// environment.
async fn state(shared: &Shared, access: &MachineAccess) -> Value {
    let session = access.session.lock().clone();
    let containers = match shared.runtime.list().await {
        Ok(containers) => containers.iter().map(container).collect(),
        Err(error) => json!(error.to_string()),
    };
    json!({
        "version": access.version,
        "runtime": shared.runtime.name(),
        "instance": session.identity.instance.map(|id| id.to_string()),
        "cluster": session.identity.cluster,
        "master": session.master,
        "masters": session.identity.masters,
        "fullDisk": *shared.full_disk.borrow(),
        "tasks": introspection::tasks_json(&naming::scope(&session.identity), &shared.views),
        "containers": containers,
    })
}

fn container(container: &ObservedContainer) -> Value {
    json!({
        "task": container.id.task.0,
        "name": container.id.name,
        "image": container.image,
        "state": format!("{:?}", container.state),
    })
}

fn pack(files: &[(String, Vec<u8>)]) -> std::io::Result<Vec<u8>> {
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in files {
        let mut header = Header::new_gnu();
        header.set_mode(0o600);
        header.set_size(u64::try_from(text.len()).unwrap_or(u64::MAX));
        header.set_mtime(crate::clock::wall_ms() / 1000);
        header.set_uid(0);
        header.set_gid(0);
        archive.append_data(&mut header, name, text.as_slice())?;
    }
    archive.into_inner()?.finish()
}
