//! Keeps new tasks away from a volume while it gets a new copy, and switches to that copy.

use crate::Volume;
use barque_context::{ErrorKind, OperationError};
use barque_model::managed::{NODE_CAPABILITY, is_node_disk};
use barque_model::{
    ContainerInstance, DesiredStatus, InstanceStatus, PersistentVolume, StopCode, VolumeHold, VolumeKey,
};
use barque_proto::control::v1::VolumeRelocation;
use barque_state::Command;
use barque_state::command::{ChangeVolume, StopTasks, VolumeChange};
use std::sync::Arc;
use std::time::Duration;

/// How long a hold outlasts an operation that was interrupted. It covers an election.
const HOLD_MS: u64 = 20_000;
const RENEW_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout for stopping tasks. It exceeds the default deregistration delay plus the longest stop timeout.
const STOP_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// A volume with a hold of this operation.
pub(crate) struct Held<'a> {
    volume: &'a Volume,
    id: u64,
    /// The record, whose home and generation nothing else can change.
    pub(crate) record: Arc<PersistentVolume>,
}

impl<'a> Held<'a> {
    pub(crate) async fn take(volume: &'a Volume) -> Result<Self, OperationError> {
        Self::take_above(volume, 0).await
    }

    /// Takes a hold whose new copy has a generation above `generation`.
    pub(crate) async fn take_above(volume: &'a Volume, generation: u64) -> Result<Self, OperationError> {
        let generation = volume.record().await?.generation.max(generation);
        let id = volume
            .master
            .replica()
            .with_state(|state| state.last_applied())
            .max(generation)
            .saturating_add(1);

        volume.extend_hold(id).await?;
        Ok(Self { volume, id, record: volume.record().await? })
    }

    /// Returns the name of the copy that this operation may fill.
    pub(crate) fn new_copy(&self) -> String {
        self.volume.key.copy_name(self.id)
    }

    /// Runs `work` while renewing the hold. After an error, the hold is released.
    pub(crate) async fn during<T>(
        &self,
        work: impl Future<Output = Result<T, OperationError>>,
    ) -> Result<T, OperationError> {
        let outcome = tokio::select! {
            outcome = work => outcome,
            lost = self.renew() => Err(lost),
        };

        if outcome.is_err() {
            // The hold expires anyway.
            let _ = self.volume.change(VolumeChange::Release { id: self.id }).await;
        }
        outcome
    }

    /// Renews the hold, and returns once it is lost.
    async fn renew(&self) -> OperationError {
        let replica = self.volume.master.replica();
        loop {
            tokio::time::sleep(RENEW_INTERVAL).await;

            let hold = replica.with_state(|state| state.volume(&self.volume.key)?.hold);
            if hold.is_none_or(|hold| hold.id != self.id || hold.until <= replica.now()) {
                let message =
                    "The operation has lost its hold on the volume, which stays as it was. Try again.";
                return OperationError::new(ErrorKind::Unavailable, message);
            }
            if let Err(error) = self.volume.extend_hold(self.id).await {
                tracing::warn!(volume = %self.volume.key, %error, "failed to renew the hold on a volume");
            }
        }
    }

    /// Stops the volume's tasks, and waits for them for as long as their agent is connected. Returns the other
    /// volumes of those tasks.
    pub(crate) async fn stop_tasks(
        &self,
        reason: &str,
    ) -> Result<Vec<Arc<PersistentVolume>>, OperationError> {
        let Volume { master, caller, progress, key } = self.volume;
        let record = &self.record;
        progress.begin("stopping tasks");

        let (tasks, others) = master.replica().with_state(|state| {
            let tasks = Vec::from_iter(state.tasks_using(record).cloned());
            let is_shared = |other: &&Arc<PersistentVolume>| {
                other.key != *key
                    && state.tasks_using(other).any(|task| tasks.iter().any(|own| own.id == task.id))
            };
            let others = Vec::from_iter(state.volumes_on(record.home).filter(is_shared).cloned());
            (tasks, others)
        });

        // Only EKS can stop the task of a node, which it then starts again with the disk.
        let caller =
            &if is_node_disk(key.name()) { barque_context::managed::caller() } else { caller.clone() };
        for task in tasks.iter().filter(|task| task.desired_status == DesiredStatus::Running) {
            let cluster = task.cluster.clone();
            let stop = StopTasks {
                cluster,
                tasks: vec![task.id],
                stop_code: StopCode::UserInitiated,
                reason: reason.to_owned(),
            };
            master.propose(caller, Command::StopTasks(stop)).await?;
        }

        let is_over = || {
            master.replica().with_state(|state| {
                state.tasks_using(record).next().is_none()
                    || state.instance(record.home).is_none_or(|home| !home.connected)
            })
        };
        let mut applied = master.replica().applied();
        let wait = async { while !is_over() && applied.changed().await.is_ok() {} };
        tokio::time::timeout(STOP_TIMEOUT, wait).await.map_err(|_| {
            OperationError::client(format!(
                "The tasks of the volume {} did not stop in time. Try again.",
                key.name()
            ))
        })?;
        Ok(others)
    }

    /// Makes `target` the home, with the new copy if `is_new_copy`. `others` is the result of [`Held::stop_tasks`].
    pub(crate) async fn relocate(
        &self,
        target: &ContainerInstance,
        is_new_copy: bool,
        others: &[Arc<PersistentVolume>],
    ) -> Result<VolumeRelocation, OperationError> {
        let change = VolumeChange::Relocate { id: self.id, home: target.id, is_new_copy };
        if let Err(error) = self.volume.change(change).await {
            // The command may still be applied, but not after the release.
            self.volume.change(VolumeChange::Release { id: self.id }).await.map_err(|_| error.clone())?;

            let record = self.volume.record().await?;
            if record.home != target.id || is_new_copy && record.generation != self.id {
                if is_new_copy {
                    self.volume.delete_copy(target.id, self.new_copy()).await;
                }
                return Err(error);
            }
        }

        let separated = others.iter().filter(|other| other.home != target.id);
        Ok(VolumeRelocation {
            home: target.name.clone(),
            previous_home: self.record.home_name.clone(),
            previous_copy: self.record.copy_name(),
            separated_volumes: separated.map(|other| other.key.name().to_owned()).collect(),
        })
    }
}

impl Volume {
    pub(crate) async fn change(&self, change: VolumeChange) -> Result<(), OperationError> {
        let command = Command::ChangeVolume(ChangeVolume { key: self.key.clone(), change });
        self.master.propose(&self.caller, command).await.map(drop)
    }

    async fn extend_hold(&self, id: u64) -> Result<(), OperationError> {
        let until = self.master.replica().now().plus_ms(HOLD_MS);
        self.change(VolumeChange::Hold(VolumeHold { id, until })).await
    }
}

/// Checks that tasks could use the volume `key` on `target`, before any is stopped for it.
pub(crate) fn check_target(key: &VolumeKey, target: &ContainerInstance) -> Result<(), OperationError> {
    if is_node_disk(key.name()) && target.attribute(NODE_CAPABILITY).is_none() {
        let message =
            format!("{} does not allow Kubernetes nodes. Choose an instance that does.", target.name);
        return Err(OperationError::invalid(message));
    }
    if target.status != InstanceStatus::Active || target.is_fargate() {
        let message = format!(
            "{} cannot be the home of a volume. Choose an ACTIVE instance that is not temporary.",
            target.name
        );
        return Err(OperationError::invalid(message));
    }
    if target.connected { Ok(()) } else { Err(not_connected(&target.name)) }
}

pub(crate) fn not_connected(host: &str) -> OperationError {
    let message = format!(
        "The agent of {host} is not connected. Try again when it has reconnected. If the host is lost, restore its \
         volumes elsewhere with `barque volume restore VOLUME --to INSTANCE`."
    );
    OperationError::new(ErrorKind::TargetNotConnected, message)
}
