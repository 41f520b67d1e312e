//! Status enums and other ECS enumerations, with ECS's wire names.

macro_rules! wire_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $wire:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$variant_doc])* $variant),+ }

        impl $name {
            /// All variants, in order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the wire name.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $wire),+ }
            }

            /// Parses a wire name.
            #[must_use]
            pub fn parse(text: &str) -> Option<Self> {
                match text { $($wire => Some(Self::$variant),)+ _ => None }
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}
pub(crate) use wire_enum;

wire_enum!(
    /// `lastStatus` of a task and its containers. Ordered: the status never decreases, and STOPPED is final.
    TaskStatus {
        /// Accepted, but not yet being prepared.
        Provisioning = "PROVISIONING",
        /// Images are being pulled and containers created.
        Pending = "PENDING",
        /// Containers are running and the task is being registered with other services.
        Activating = "ACTIVATING",
        /// The task is running.
        Running = "RUNNING",
        /// The task is being deregistered from other services.
        Deactivating = "DEACTIVATING",
        /// Containers have been signalled to stop.
        Stopping = "STOPPING",
        /// Containers have exited and remaining resources are being cleaned up.
        Deprovisioning = "DEPROVISIONING",
        /// The task has stopped.
        Stopped = "STOPPED",
    }
);
wire_enum!(
    /// `desiredStatus` of a task. Ordered: it never decreases.
    DesiredStatus {
        /// The task should run.
        Running = "RUNNING",
        /// The task should stop or has stopped.
        Stopped = "STOPPED",
    }
);
wire_enum!(
    /// `healthStatus` of a container or task.
    HealthStatus {
        /// There is no health check, or no result yet.
        Unknown = "UNKNOWN",
        /// Checks pass.
        Healthy = "HEALTHY",
        /// Checks fail.
        Unhealthy = "UNHEALTHY",
    }
);
wire_enum!(
    /// `connectivity` of a task.
    Connectivity {
        /// The task's agent is connected.
        Connected = "CONNECTED",
        /// The task's agent is disconnected.
        Disconnected = "DISCONNECTED",
    }
);
wire_enum!(
    /// `stopCode` of a task.
    StopCode {
        /// The task never reached RUNNING.
        TaskFailedToStart = "TaskFailedToStart",
        /// An essential container exited.
        EssentialContainerExited = "EssentialContainerExited",
        /// A caller invoked `StopTask`.
        UserInitiated = "UserInitiated",
        /// The service scheduler scaled in or replaced the task.
        ServiceSchedulerInitiated = "ServiceSchedulerInitiated",
        /// The task's instance was removed.
        TerminationNotice = "TerminationNotice",
    }
);
wire_enum!(
    /// `launchType` of a task or service.
    LaunchType {
        /// On a container instance.
        Ec2 = "EC2",
        /// On a container instance outside the cloud. Placed as `EC2`.
        External = "EXTERNAL",
        /// On an instance that Barque provisions.
        Fargate = "FARGATE",
    }
);
wire_enum!(
    /// The cluster setting `containerInsights`.
    ContainerInsights {
        /// No metrics.
        Disabled = "disabled",
        /// Standard metrics.
        Enabled = "enabled",
        /// Enhanced metrics.
        Enhanced = "enhanced",
    }
);
wire_enum!(
    /// `logging` of `executeCommandConfiguration`.
    ExecuteCommandLogging {
        /// Output is not logged.
        None = "NONE",
        /// Output goes to the container's own log.
        Default = "DEFAULT",
        /// Output goes to the configured destinations.
        Override = "OVERRIDE",
    }
);
wire_enum!(
    /// `status` of a container instance.
    InstanceStatus {
        /// Accepts tasks.
        Active = "ACTIVE",
        /// Accepts no tasks; service tasks are moved to other instances.
        Draining = "DRAINING",
        /// Being deregistered.
        Deregistering = "DEREGISTERING",
        /// Deregistered.
        Inactive = "INACTIVE",
    }
);
wire_enum!(
    /// `status` of a task definition.
    TaskDefinitionStatus {
        /// Usable.
        Active = "ACTIVE",
        /// Usable only by existing tasks and services.
        Inactive = "INACTIVE",
        /// Being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
    }
);
wire_enum!(
    /// `sourceServiceRevisionCleanup` of `earlySuccessCriteria`.
    RevisionCleanup {
        /// The old tasks stop before the deployment succeeds.
        Blocking = "BLOCKING",
        /// The old tasks stop after the deployment succeeds.
        Deferred = "DEFERRED",
    }
);

wire_enum!(
    /// `status` of a service.
    ServiceStatus {
        /// Maintained at its desired count.
        Active = "ACTIVE",
        /// Deleted, with tasks still stopping.
        Draining = "DRAINING",
        /// Deleted, describable for a while.
        Inactive = "INACTIVE",
    }
);
wire_enum!(
    /// `status` of a deployment.
    DeploymentStatus {
        /// The newest deployment.
        Primary = "PRIMARY",
        /// An older deployment that still has tasks.
        Active = "ACTIVE",
        /// Replaced.
        Inactive = "INACTIVE",
        /// A task set that was deleted and still has tasks.
        Draining = "DRAINING",
    }
);
wire_enum!(
    /// `type` of the deployment controller of a service.
    DeploymentController {
        /// Barque replaces the tasks when the task definition changes.
        Ecs = "ECS",
        /// An external controller manages deployments through task sets.
        External = "EXTERNAL",
    }
);
wire_enum!(
    /// `strategy` of the deployments of a service.
    DeploymentStrategy {
        /// New tasks gradually replace old ones.
        Rolling = "ROLLING",
        /// All new tasks start first; then all traffic is shifted.
        BlueGreen = "BLUE_GREEN",
        /// Like BLUE_GREEN, but traffic is shifted in equal steps.
        Linear = "LINEAR",
        /// Like BLUE_GREEN, but a small share of traffic is shifted first and the rest later.
        Canary = "CANARY",
    }
);
wire_enum!(
    /// `lifecycleStage` of a deployment, in chronological order.
    LifecycleStage {
        /// Earlier revisions are scaled down until only the serving one remains.
        ReconcileService = "RECONCILE_SERVICE",
        /// Before the new tasks start.
        PreScaleUp = "PRE_SCALE_UP",
        /// The new tasks are starting.
        ScaleUp = "SCALE_UP",
        /// All new tasks are running.
        PostScaleUp = "POST_SCALE_UP",
        /// Test traffic is being shifted.
        TestTrafficShift = "TEST_TRAFFIC_SHIFT",
        /// Test traffic has been shifted.
        PostTestTrafficShift = "POST_TEST_TRAFFIC_SHIFT",
        /// Before each step of the production traffic shift.
        PreProductionTrafficShift = "PRE_PRODUCTION_TRAFFIC_SHIFT",
        /// Production traffic is being shifted.
        ProductionTrafficShift = "PRODUCTION_TRAFFIC_SHIFT",
        /// All production traffic has been shifted.
        PostProductionTrafficShift = "POST_PRODUCTION_TRAFFIC_SHIFT",
        /// The old tasks keep running in case of a rollback.
        BakeTime = "BAKE_TIME",
        /// The old tasks are stopping.
        CleanUp = "CLEAN_UP",
    }
);
wire_enum!(
    /// The action that ends a deployment's pause.
    HookAction {
        /// Continue the deployment.
        Continue = "CONTINUE",
        /// Roll the deployment back.
        Rollback = "ROLLBACK",
    }
);
wire_enum!(
    /// `status` of a lifecycle hook of a deployment.
    HookStatus {
        /// Waiting for a caller to continue or roll back.
        AwaitingAction = "AWAITING_ACTION",
        /// The deployment was continued.
        Succeeded = "SUCCEEDED",
        /// The deployment was rolled back.
        Failed = "FAILED",
        /// No action was taken before the timeout.
        TimedOut = "TIMED_OUT",
    }
);
wire_enum!(
    /// `StateValue` of an alarm.
    AlarmState {
        /// The alarm is not firing.
        Ok = "OK",
        /// The alarm is firing.
        Alarm = "ALARM",
        /// The state is unknown.
        InsufficientData = "INSUFFICIENT_DATA",
    }
);
wire_enum!(
    /// `stabilityStatus` of a task set.
    StabilityStatus {
        /// The task set has its desired number of tasks, and all are healthy.
        SteadyState = "STEADY_STATE",
        /// The task set has not reached a steady state.
        Stabilizing = "STABILIZING",
    }
);
wire_enum!(
    /// `rolloutState` of a deployment.
    RolloutState {
        /// The deployment is in progress.
        InProgress = "IN_PROGRESS",
        /// The deployment reached a steady state.
        Completed = "COMPLETED",
        /// The deployment failed.
        Failed = "FAILED",
    }
);
wire_enum!(
    /// `status` of a service deployment.
    ServiceDeploymentStatus {
        /// Not started yet.
        Pending = "PENDING",
        /// Completed.
        Successful = "SUCCESSFUL",
        /// Stopped without a rollback.
        Stopped = "STOPPED",
        /// A stop has been requested.
        StopRequested = "STOP_REQUESTED",
        /// In progress.
        InProgress = "IN_PROGRESS",
        /// A rollback has been requested.
        RollbackRequested = "ROLLBACK_REQUESTED",
        /// Rolling back.
        RollbackInProgress = "ROLLBACK_IN_PROGRESS",
        /// Rolled back to the previous revision.
        RollbackSuccessful = "ROLLBACK_SUCCESSFUL",
        /// Both the deployment and its rollback failed.
        RollbackFailed = "ROLLBACK_FAILED",
    }
);
wire_enum!(
    /// `type` of the threshold of a circuit breaker.
    ThresholdType {
        /// A number of tasks.
        Count = "COUNT",
        /// A percentage of the desired count, clamped to 3 to 200 tasks.
        BoundedPercent = "BOUNDED_PERCENT",
        /// A percentage of the desired count.
        UnboundedPercent = "UNBOUNDED_PERCENT",
    }
);
wire_enum!(
    /// Why a deployment failed.
    FailureCause {
        /// Too many of its tasks failed.
        CircuitBreaker = "CIRCUIT_BREAKER",
        /// A caller stopped the deployment.
        Request = "REQUEST",
        /// A monitored alarm fired.
        Alarm = "ALARM",
        /// A lifecycle hook was rolled back by a caller or on timeout.
        Hook = "HOOK",
        /// A stage exceeded its time limit.
        Timeout = "TIMEOUT",
    }
);
wire_enum!(
    /// `propagateTags`: the source of tags copied to a new task.
    PropagateTags {
        /// The task definition's tags.
        TaskDefinition = "TASK_DEFINITION",
        /// The service's tags.
        Service = "SERVICE",
        /// No tags are propagated.
        None = "NONE",
    }
);
wire_enum!(
    /// `schedulingStrategy` of a service.
    SchedulingStrategy {
        /// A desired number of tasks.
        Replica = "REPLICA",
        /// One task on each instance.
        Daemon = "DAEMON",
    }
);
