//! How things are. Names on the wire are ECS's.

macro_rules! wire_enum {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $wire:literal),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$variant_doc])* $variant),+ }

        impl $name {
            /// All of them, in order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// The name on the wire.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $wire),+ }
            }

            /// Reads the name on the wire.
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
    /// `lastStatus` of a task and its containers. Ordered: a task only moves up, and STOPPED is final.
    TaskStatus {
        /// Accepted, nothing prepared yet.
        Provisioning = "PROVISIONING",
        /// On its way: images are pulled, containers made.
        Pending = "PENDING",
        /// Containers run, surroundings are being connected.
        Activating = "ACTIVATING",
        /// Runs.
        Running = "RUNNING",
        /// Surroundings are being disconnected.
        Deactivating = "DEACTIVATING",
        /// Containers were told to stop.
        Stopping = "STOPPING",
        /// Containers have ended, the rest is cleaned up.
        Deprovisioning = "DEPROVISIONING",
        /// Over.
        Stopped = "STOPPED",
    }
);
wire_enum!(
    /// `desiredStatus` of a task. Ordered: it only moves up.
    DesiredStatus {
        /// Should run.
        Running = "RUNNING",
        /// Should stop, or has.
        Stopped = "STOPPED",
    }
);
wire_enum!(
    /// `healthStatus` of a container or task.
    HealthStatus {
        /// No check, or none has come to a verdict.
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
        /// Its agent is connected.
        Connected = "CONNECTED",
        /// Its agent is not.
        Disconnected = "DISCONNECTED",
    }
);
wire_enum!(
    /// `stopCode` of a task.
    StopCode {
        /// It never came to run.
        TaskFailedToStart = "TaskFailedToStart",
        /// An essential container ended.
        EssentialContainerExited = "EssentialContainerExited",
        /// Somebody called `StopTask`.
        UserInitiated = "UserInitiated",
        /// The service scheduler wanted fewer or others.
        ServiceSchedulerInitiated = "ServiceSchedulerInitiated",
        /// Its instance is gone.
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
        /// On an instance that Barque provides.
        Fargate = "FARGATE",
    }
);
wire_enum!(
    /// The cluster setting `containerInsights`.
    ContainerInsights {
        /// No metrics.
        Disabled = "disabled",
        /// Metrics.
        Enabled = "enabled",
        /// More metrics.
        Enhanced = "enhanced",
    }
);
wire_enum!(
    /// `logging` of `executeCommandConfiguration`.
    ExecuteCommandLogging {
        /// Nothing is kept.
        None = "NONE",
        /// As the container's own log.
        Default = "DEFAULT",
        /// Where the configuration says.
        Override = "OVERRIDE",
    }
);
wire_enum!(
    /// `status` of a container instance.
    InstanceStatus {
        /// Takes tasks.
        Active = "ACTIVE",
        /// Takes none; service tasks move away.
        Draining = "DRAINING",
        /// On its way out.
        Deregistering = "DEREGISTERING",
        /// Gone.
        Inactive = "INACTIVE",
    }
);
wire_enum!(
    /// `status` of a task definition.
    TaskDefinitionStatus {
        /// Usable.
        Active = "ACTIVE",
        /// Usable only by what uses it already.
        Inactive = "INACTIVE",
        /// Being deleted.
        DeleteInProgress = "DELETE_IN_PROGRESS",
    }
);
wire_enum!(
    /// `sourceServiceRevisionCleanup` of `earlySuccessCriteria`.
    RevisionCleanup {
        /// The old tasks are gone before a deployment is successful.
        Blocking = "BLOCKING",
        /// They go after it.
        Deferred = "DEFERRED",
    }
);

wire_enum!(
    /// `status` of a service.
    ServiceStatus {
        /// Kept at its desired count.
        Active = "ACTIVE",
        /// Deleted, tasks are still stopping.
        Draining = "DRAINING",
        /// Deleted, describable for a while.
        Inactive = "INACTIVE",
    }
);
wire_enum!(
    /// `status` of a deployment.
    DeploymentStatus {
        /// The newest.
        Primary = "PRIMARY",
        /// Older, still with tasks.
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
        /// We replace the tasks of one definition by those of the next.
        Ecs = "ECS",
        /// Somebody else does, with task sets.
        External = "EXTERNAL",
    }
);
wire_enum!(
    /// `strategy` of the deployments of a service.
    DeploymentStrategy {
        /// New tasks take the places of old ones.
        Rolling = "ROLLING",
        /// All new tasks come first, then all traffic goes over.
        BlueGreen = "BLUE_GREEN",
        /// As BLUE_GREEN, with traffic in equal steps.
        Linear = "LINEAR",
        /// As BLUE_GREEN, with a little traffic first and the rest later.
        Canary = "CANARY",
    }
);
wire_enum!(
    /// `lifecycleStage` of a deployment. Ordered as they follow each other.
    LifecycleStage {
        /// Only the revision that serves is left of former ones.
        ReconcileService = "RECONCILE_SERVICE",
        /// Nothing has begun.
        PreScaleUp = "PRE_SCALE_UP",
        /// The new tasks start.
        ScaleUp = "SCALE_UP",
        /// They all run.
        PostScaleUp = "POST_SCALE_UP",
        /// Test traffic goes over.
        TestTrafficShift = "TEST_TRAFFIC_SHIFT",
        /// It has.
        PostTestTrafficShift = "POST_TEST_TRAFFIC_SHIFT",
        /// Before each step of the next.
        PreProductionTrafficShift = "PRE_PRODUCTION_TRAFFIC_SHIFT",
        /// Production traffic goes over.
        ProductionTrafficShift = "PRODUCTION_TRAFFIC_SHIFT",
        /// It has.
        PostProductionTrafficShift = "POST_PRODUCTION_TRAFFIC_SHIFT",
        /// The old tasks still run, in case they are needed again.
        BakeTime = "BAKE_TIME",
        /// The old tasks stop.
        CleanUp = "CLEAN_UP",
    }
);
wire_enum!(
    /// What becomes of a deployment that paused.
    HookAction {
        /// It goes on.
        Continue = "CONTINUE",
        /// It goes back.
        Rollback = "ROLLBACK",
    }
);
wire_enum!(
    /// `status` of a lifecycle hook of a deployment.
    HookStatus {
        /// Somebody has to say how to go on.
        AwaitingAction = "AWAITING_ACTION",
        /// It went on.
        Succeeded = "SUCCEEDED",
        /// It went back.
        Failed = "FAILED",
        /// Nobody said anything in time.
        TimedOut = "TIMED_OUT",
    }
);
wire_enum!(
    /// `StateValue` of an alarm.
    AlarmState {
        /// All is well.
        Ok = "OK",
        /// It is on.
        Alarm = "ALARM",
        /// Nobody knows.
        InsufficientData = "INSUFFICIENT_DATA",
    }
);
wire_enum!(
    /// `stabilityStatus` of a task set.
    StabilityStatus {
        /// It has the tasks that it should have, and all are well.
        SteadyState = "STEADY_STATE",
        /// Not yet.
        Stabilizing = "STABILIZING",
    }
);
wire_enum!(
    /// `rolloutState` of a deployment.
    RolloutState {
        /// Under way.
        InProgress = "IN_PROGRESS",
        /// Reached its steady state.
        Completed = "COMPLETED",
        /// Given up.
        Failed = "FAILED",
    }
);
wire_enum!(
    /// `status` of a service deployment.
    ServiceDeploymentStatus {
        /// Not begun yet.
        Pending = "PENDING",
        /// Completed.
        Successful = "SUCCESSFUL",
        /// Given up where it was.
        Stopped = "STOPPED",
        /// About to be given up.
        StopRequested = "STOP_REQUESTED",
        /// Under way.
        InProgress = "IN_PROGRESS",
        /// About to go back.
        RollbackRequested = "ROLLBACK_REQUESTED",
        /// Going back.
        RollbackInProgress = "ROLLBACK_IN_PROGRESS",
        /// Back at the revision before.
        RollbackSuccessful = "ROLLBACK_SUCCESSFUL",
        /// Neither forth nor back.
        RollbackFailed = "ROLLBACK_FAILED",
    }
);
wire_enum!(
    /// `type` of the threshold of a circuit breaker.
    ThresholdType {
        /// A number of tasks.
        Count = "COUNT",
        /// Percent of the desired count, at least 3 and at most 200 tasks.
        BoundedPercent = "BOUNDED_PERCENT",
        /// Percent of the desired count.
        UnboundedPercent = "UNBOUNDED_PERCENT",
    }
);
wire_enum!(
    /// Why a deployment is given up.
    FailureCause {
        /// Too many of its tasks failed.
        CircuitBreaker = "CIRCUIT_BREAKER",
        /// Somebody asked for it.
        Request = "REQUEST",
        /// An alarm that guards it went off.
        Alarm = "ALARM",
        /// Somebody said so at a lifecycle hook, or nobody said anything in time.
        Hook = "HOOK",
        /// A stage took longer than any may.
        Timeout = "TIMEOUT",
    }
);
wire_enum!(
    /// `propagateTags`: whose tags a new task gets.
    PropagateTags {
        /// Those of its definition.
        TaskDefinition = "TASK_DEFINITION",
        /// Those of its service.
        Service = "SERVICE",
        /// Nobody's.
        Nobody = "NONE",
    }
);
wire_enum!(
    /// `schedulingStrategy` of a service.
    SchedulingStrategy {
        /// So many tasks.
        Replica = "REPLICA",
        /// One task on each instance.
        Daemon = "DAEMON",
    }
);
