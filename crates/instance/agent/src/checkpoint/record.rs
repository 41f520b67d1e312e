//! Checkpoint records and their protobuf encoding.

use crate::firelens;
use barque_image::reference;
use barque_model::task::NetworkBinding;
use barque_model::{
    ContainerDefinition, HealthStatus, InstanceId, StopCode, Task, TaskDefinition, TaskStatus,
};
use barque_model_codec::convert::{parse_enum, time_from_proto, time_to_proto};
use barque_model_codec::{DecodeError, FromProto, ToProto};
use barque_proto::agent::v1 as wire;
use barque_task_engine::{ContainerProgress, Phase, Progress, StopCause};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The agent's identity and session state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Identity {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) cluster_id: String,
    pub(crate) cluster: String,
    pub(crate) region: String,
    pub(crate) account: String,
    pub(crate) session_number: u64,
    pub(crate) generation: u64,
    pub(crate) masters: Vec<String>,
    pub(crate) recovered_at: u64,
    pub(crate) encrypted_at: u64,
    pub(crate) incarnation: String,
    pub(crate) registry_address: String,
}

/// The checkpointed state of one task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TaskState {
    pub(crate) generation: u64,
    /// This field and the next two are shared, because the record is cloned at every step of the task.
    pub(crate) task: Arc<Task>,
    pub(crate) definition: Arc<TaskDefinition>,
    /// Image digests by container name. They are the same for all tasks of a service revision.
    pub(crate) image_digests: Arc<BTreeMap<String, String>>,
    /// Host ports that the task must not get as dynamic ports.
    pub(crate) excluded_host_ports: Arc<[u32]>,
    pub(crate) progress: Progress,
    pub(crate) is_stop_committed: bool,
}

impl Identity {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let record = wire::IdentityRecord::decode(bytes)?;
        let instance = match record.instance.as_str() {
            "" => None,
            text => Some(text.parse().map_err(|error: barque_model::Invalid| DecodeError::Corrupt {
                field: "instance",
                reason: error.to_string(),
            })?),
        };
        Ok(Self {
            instance,
            cluster_id: record.cluster_id,
            cluster: record.cluster,
            region: record.region,
            account: record.account,
            session_number: record.session_number,
            generation: record.generation,
            masters: record.masters,
            recovered_at: record.recovered_at,
            encrypted_at: record.encrypted_at,
            incarnation: record.incarnation,
            registry_address: record.registry_address,
        })
    }

    pub(crate) fn to_record(&self) -> wire::IdentityRecord {
        wire::IdentityRecord {
            instance: self.instance.map(|id| id.to_string()).unwrap_or_default(),
            cluster_id: self.cluster_id.clone(),
            cluster: self.cluster.clone(),
            region: self.region.clone(),
            account: self.account.clone(),
            session_number: self.session_number,
            generation: self.generation,
            masters: self.masters.clone(),
            recovered_at: self.recovered_at,
            encrypted_at: self.encrypted_at,
            incarnation: self.incarnation.clone(),
            registry_address: self.registry_address.clone(),
        }
    }
}

impl TaskState {
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let record = wire::TaskRecord::decode(bytes)?;
        let assignment = record.assignment.ok_or(DecodeError::Missing { field: "assignment" })?;
        let (task, definition) = assigned(&assignment)?;
        let image_digests = Arc::new(assignment.image_digests);
        let excluded_host_ports = assignment.excluded_host_ports.into();
        let progress = progress_from_proto(record.progress.unwrap_or_default())?;
        let generation = assignment.generation;
        let is_stop_committed = record.end_is_committed;
        let task = Arc::new(task);
        let definition = Arc::new(definition);
        Ok(Self {
            generation,
            task,
            definition,
            image_digests,
            excluded_host_ports,
            progress,
            is_stop_committed,
        })
    }

    /// Returns the task's execution role, or an empty string if it has none.
    pub(crate) fn execution_role(&self) -> &str {
        self.task.overrides.execution_role(&self.definition.spec)
    }

    /// Returns the image reference to pull for a container, pinned to its digest if that is known.
    pub(crate) fn image_reference(&self, container: &ContainerDefinition) -> String {
        match self.image_digests.get(&container.name) {
            Some(digest) => reference::with_digest(&container.image, digest),
            None => container.image.clone(),
        }
    }

    /// Returns the container definitions with their resolved image references.
    pub(crate) fn containers(&self) -> Vec<ContainerDefinition> {
        let resolved = |container: &ContainerDefinition| {
            let image = self.image_reference(container);
            ContainerDefinition { image, ..container.clone() }
        };
        self.definition.spec.containers.iter().map(resolved).collect()
    }

    /// Encodes the part of the record that changes only with an assignment.
    pub(crate) fn encode_assignment(&self) -> Vec<u8> {
        let assignment = wire::Assignment {
            generation: self.generation,
            task: Some(self.task.to_proto()),
            definition: Some(self.definition.to_proto()),
            image_digests: BTreeMap::clone(&self.image_digests),
            excluded_host_ports: self.excluded_host_ports.to_vec(),
            ..wire::Assignment::default()
        };
        wire::TaskRecord { assignment: Some(assignment), ..wire::TaskRecord::default() }.encode_to_vec()
    }

    /// Encodes the whole record, reusing the encoded assignment part. Protobuf allows a message to be
    /// concatenated from parts.
    pub(crate) fn encode(&self, assigned: &[u8]) -> Vec<u8> {
        let progress = Some(progress_to_proto(&self.progress));
        let rest = wire::TaskRecord { assignment: None, progress, end_is_committed: self.is_stop_committed };
        [assigned, &rest.encode_to_vec()].concat()
    }
}

/// Decodes the task and definition of an assignment, and adds the settings implied by FireLens.
pub(crate) fn assigned(assignment: &wire::Assignment) -> Result<(Task, TaskDefinition), DecodeError> {
    let task = assignment.task.clone().ok_or(DecodeError::Missing { field: "task" })?;
    let definition = assignment.definition.clone().ok_or(DecodeError::Missing { field: "definition" })?;
    let mut definition = TaskDefinition::from_proto(definition)?;
    firelens::apply_router_settings(&mut definition.spec);
    Ok((Task::from_proto(task)?, definition))
}

fn progress_to_proto(progress: &Progress) -> wire::TaskProgress {
    let stop = |cause: &StopCause| wire::StopCause {
        code: cause.code.map(|code| code.as_str().to_owned()).unwrap_or_default(),
        reason: cause.reason.clone(),
    };
    wire::TaskProgress {
        last_status: progress.last_status.map(|status| status.as_str().to_owned()).unwrap_or_default(),
        stop: progress.stop.as_ref().map(stop),
        has_sandbox: progress.has_sandbox,
        is_removed: progress.is_removed,
        clean_up_now: progress.clean_up_now,
        pull_started_at_ms: time_to_proto(progress.pull_started_at),
        pull_stopped_at_ms: time_to_proto(progress.pull_stopped_at),
        started_at_ms: time_to_proto(progress.started_at),
        execution_stopped_at_ms: time_to_proto(progress.execution_stopped_at),
        stopped_at_ms: time_to_proto(progress.stopped_at),
        containers: progress.containers.iter().map(container_to_proto).collect(),
    }
}

fn progress_from_proto(record: wire::TaskProgress) -> Result<Progress, DecodeError> {
    let stop = |cause: wire::StopCause| -> Result<StopCause, DecodeError> {
        let code =
            (!cause.code.is_empty()).then(|| parse_enum(&cause.code, "code", StopCode::parse)).transpose()?;
        Ok(StopCause { code, reason: cause.reason })
    };
    let status = (!record.last_status.is_empty())
        .then(|| parse_enum(&record.last_status, "last_status", TaskStatus::parse));
    Ok(Progress {
        last_status: status.transpose()?,
        stop: record.stop.map(stop).transpose()?,
        has_sandbox: record.has_sandbox,
        is_removed: record.is_removed,
        clean_up_now: record.clean_up_now,
        pull_started_at: time_from_proto(record.pull_started_at_ms),
        pull_stopped_at: time_from_proto(record.pull_stopped_at_ms),
        started_at: time_from_proto(record.started_at_ms),
        execution_stopped_at: time_from_proto(record.execution_stopped_at_ms),
        stopped_at: time_from_proto(record.stopped_at_ms),
        containers: record.containers.into_iter().map(container_from_proto).collect::<Result<_, _>>()?,
    })
}

fn container_to_proto(progress: &ContainerProgress) -> wire::ContainerProgress {
    wire::ContainerProgress {
        phase: phase_name(progress.phase).to_owned(),
        runtime_id: progress.runtime_id.clone(),
        image_digest: progress.image_digest.clone(),
        exit_code: progress.exit_code,
        reason: progress.reason.clone(),
        health: progress.health.as_str().to_owned(),
        bindings: progress.bindings.to_proto(),
        started_at_ms: time_to_proto(progress.started_at),
        finished_at_ms: time_to_proto(progress.finished_at),
        may_run: progress.may_run,
        term_at_ms: time_to_proto(progress.term_at),
        kill_at_ms: time_to_proto(progress.kill_at),
        kills: progress.kills,
        checked_at_ms: time_to_proto(progress.checked_at),
        failed_checks: progress.failed_checks,
        restarts: progress.restarts,
        consecutive_restarts: progress.consecutive_restarts,
        health_since_ms: time_to_proto(progress.health_since),
        created_at_ms: time_to_proto(progress.created_at),
        is_from_registry: progress.is_from_registry,
    }
}

fn container_from_proto(record: wire::ContainerProgress) -> Result<ContainerProgress, DecodeError> {
    Ok(ContainerProgress {
        phase: parse_enum(&record.phase, "phase", parse_phase)?,
        runtime_id: record.runtime_id,
        image_digest: record.image_digest,
        exit_code: record.exit_code,
        reason: record.reason,
        health: parse_enum(&record.health, "health", HealthStatus::parse)?,
        bindings: Vec::<NetworkBinding>::from_proto(record.bindings)?,
        started_at: time_from_proto(record.started_at_ms),
        finished_at: time_from_proto(record.finished_at_ms),
        may_run: record.may_run,
        term_at: time_from_proto(record.term_at_ms),
        kill_at: time_from_proto(record.kill_at_ms),
        kills: record.kills,
        checked_at: time_from_proto(record.checked_at_ms),
        failed_checks: record.failed_checks,
        restarts: record.restarts,
        consecutive_restarts: record.consecutive_restarts,
        health_since: time_from_proto(record.health_since_ms),
        created_at: time_from_proto(record.created_at_ms),
        is_from_registry: record.is_from_registry,
    })
}

const fn phase_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Waiting => "WAITING",
        Phase::Pulled => "PULLED",
        Phase::Created => "CREATED",
        Phase::Restarting => "RESTARTING",
        Phase::Running => "RUNNING",
        Phase::Ended => "ENDED",
    }
}

fn parse_phase(text: &str) -> Option<Phase> {
    [Phase::Waiting, Phase::Pulled, Phase::Created, Phase::Restarting, Phase::Running, Phase::Ended]
        .into_iter()
        .find(|phase| phase_name(*phase) == text)
}
