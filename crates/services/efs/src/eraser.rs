//! The leader's loop that deletes the data of file systems, and then their rows.

use crate::Settings;
use crate::file_system::DELETING_INDEX;
use crate::stored::FileSystem;
use barque_context::{Caller, MasterContext, OperationError};
use barque_model::{VolumeKey, capability};
use barque_proto::agent::v1::volumes_request::Change;
use barque_proto::agent::v1::{NfsDirectory, VolumesRequest};
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Error, Key, Resource, View, transact};
use rand::seq::IteratorRandom;
use std::time::Duration;

/// Interval between checks whether the tasks that use a deleted file system have stopped.
const IN_USE_INTERVAL_MS: u64 = 2000;
/// How long an agent may take to remove a directory. The next attempt continues with what remains.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct Eraser(pub(crate) MasterContext);

impl Reconciler for Eraser {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "file-system-deletion"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::indexed_keys::<FileSystem>(state, DELETING_INDEX, "true")
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let is_deleting = |key: &&Key| control::index_values(state, key, DELETING_INDEX).next().is_some();
        control::changed(events, &[FileSystem::KIND]).filter(is_deleting).cloned().collect()
    }

    async fn reconcile(&self, _: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let master = &self.0;
        let caller = Caller { principal: "barque:efs".to_owned() };

        let (found, is_in_use) = master.replica().with_state(|state| {
            (
                View::new(state, state.now(), master.scope(), None).get::<FileSystem>(&key.id),
                is_in_use(state, &key.id),
            )
        });
        let Some(file_system) = found?.filter(|found| found.is_deleting) else { return Ok(None) };
        if is_in_use {
            return Ok(Some(master.replica().wall_clock().plus_ms(IN_USE_INTERVAL_MS)));
        }

        if file_system.is_local() {
            master.erase_volume(&caller, &VolumeKey::FileSystem(key.id.clone())).await?;
        } else {
            self.remove_directory(&caller, file_system.value).await?;
        }

        transact(master, &caller, |tx| Ok::<_, Error>(tx.delete::<FileSystem>(&key.id)?)).await?;
        Ok(None)
    }
}

impl Eraser {
    async fn remove_directory(&self, caller: &Caller, file_system: FileSystem) -> Result<(), OperationError> {
        let master = &self.0;

        // A retry is likely to ask another host, in case this one cannot reach the server.
        let instance = master.replica().with_state(|state| {
            let capable =
                state.instances().filter(|it| it.connected && it.attribute(capability::EFS).is_some());
            capable.choose(&mut rand::rng()).map(|instance| instance.id)
        });
        let instance =
            instance.ok_or_else(|| OperationError::client("no connected instance can mount the export"))?;

        let options = master.local::<Settings>().nfs_options.clone();
        let directory = NfsDirectory { export: file_system.nfs_export, options, name: file_system.id };
        let request = VolumesRequest {
            caller: caller.principal.clone(),
            change: Some(Change::DeleteDirectory(directory)),
        };

        let removed = tokio::time::timeout(REMOVAL_TIMEOUT, master.request_volumes(instance, request)).await;
        removed.map_err(|_| OperationError::client("the removal of the directory timed out"))?.map(drop)
    }
}

fn is_in_use(state: &State, file_system: &str) -> bool {
    let live = state.tasks().filter(|task| !task.is_stopped());
    let mut definitions = live.filter_map(|task| state.task_definition(&task.definition));
    definitions
        .any(|definition| definition.spec.efs_volumes().any(|(_, efs)| efs.file_system_id == file_system))
}
