//! Every setting of an agent, and every variable of ECS's agent that is none here. `deploy/SETTINGS.md` is made of these lists.

use crate::agent::error::ConfigError;
use toml::Value;

/// One setting.
#[derive(Debug)]
pub(super) struct Setting {
    /// Its place in the file: `cleanup.task_wait`.
    pub(super) key: &'static str,
    /// The variable that says it, too; empty if none does.
    pub(super) variable: &'static str,
    /// How it is written.
    pub(super) kind: Kind,
    /// What holds if nobody says anything; empty if that is no value.
    pub(super) default: &'static str,
    /// What it does.
    pub(super) about: &'static str,
}

/// How a value is written outside of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Number,
    Numbers,
    /// `true` or `false`.
    Switch,
    /// A switch of which the variable says the opposite.
    Opposite,
    /// With commas between.
    Names,
    /// A JSON object of names and values.
    Pairs,
    /// Text that is nobody else's, and so never stands on a command line.
    Secret,
    /// Only in the file.
    Table,
}

impl Kind {
    /// Reads a value.
    ///
    /// # Errors
    /// What it should have been.
    pub(super) fn read(self, text: &str) -> Result<Value, ConfigError> {
        let list = |text: &str| {
            text.split(',').map(str::trim).filter(|name| !name.is_empty()).map(Value::from).collect()
        };
        let invalid = |expected| ConfigError::Format { text: text.to_owned(), expected };
        let json = |text: &str, expected| serde_json::from_str(text).map_err(|_| invalid(expected));
        match self {
            Self::Text | Self::Secret => Ok(Value::from(text)),
            Self::Names => Ok(Value::Array(list(text))),
            Self::Number => text.parse().map(Value::Integer).map_err(|_| invalid("a number")),
            Self::Numbers if text.starts_with('[') => json(text, "a list of numbers"),
            Self::Numbers => json(&format!("[{text}]"), "a list of numbers"),
            Self::Pairs => json(text, "a JSON object of names and values"),
            Self::Switch | Self::Opposite => {
                let read = text.to_ascii_lowercase().parse().map(Value::Boolean);
                read.map_err(|_| invalid("true or false"))
            }
            Self::Table => Err(ConfigError::FileOnly),
        }
    }

    /// What stands for the value in the help.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Text | Self::Secret | Self::Table => "VALUE",
            Self::Number => "NUMBER",
            Self::Numbers => "NUMBER,...",
            Self::Switch | Self::Opposite => "true|false",
            Self::Names => "VALUE,...",
            Self::Pairs => "JSON",
        }
    }
}

impl Setting {
    /// Its flag, without the hyphens before it.
    pub(super) fn flag(&self) -> String {
        self.key.replace(['.', '_'], "-")
    }

    pub(super) fn has_flag(&self) -> bool {
        !matches!(self.kind, Secret | Table)
    }

    /// Reads what the variable says.
    ///
    /// # Errors
    /// What it should have been.
    pub(super) fn of_variable(&self, text: &str) -> Result<Value, ConfigError> {
        match (self.kind, self.kind.read(text)?) {
            (Opposite, Value::Boolean(is_off)) => Ok(Value::Boolean(!is_off)),
            (_, value) => Ok(value),
        }
    }
}

const fn of(
    key: &'static str,
    variable: &'static str,
    kind: Kind,
    default: &'static str,
    about: &'static str,
) -> Setting {
    Setting { key, variable, kind, default, about }
}

use Kind::{Names, Number, Numbers, Opposite, Pairs, Secret, Switch, Table, Text};

/// All settings, in the order in which people need them.
#[rustfmt::skip]
pub(super) const SETTINGS: &[Setting] = &[
    of("cluster", "ECS_CLUSTER", Text, "default", "The cluster that the machine joins"),
    of("name", "", Text, "", "Name of the machine; its host name if unset"),
    of("zone", "", Text, "", "Its availability zone"),
    of("masters", "", Names, "", "Masters to begin with, as host:port of their gRPC port; the agent learns the others from them"),
    of("join_token", "", Secret, "", "What `barque authority token` prints; needed at the first start only"),
    of("group", "", Text, "", "The instance group that the machine belongs to, for a capacity provider"),
    of("attributes", "ECS_INSTANCE_ATTRIBUTES", Pairs, "{}", "Attributes of the instance, which count when it registers first"),
    of("instance_tags", "ECS_CONTAINER_INSTANCE_TAGS", Pairs, "{}", "Tags of the instance, which it gets when it has none"),
    of("data_dir", "ECS_DATADIR", Text, "/var/lib/barque/agent", "Where containers and the checkpoint of tasks are kept"),
    of("images_dir", "", Text, "", "Where images are kept; in `data_dir` if unset. Agents of one machine may share it"),
    of("runtime", "", Text, "auto", "What runs containers: oci, docker, sim, or auto (oci where it works, else docker)"),
    of("docker_host", "DOCKER_HOST", Text, "unix:///var/run/docker.sock", "The socket of the Docker Engine"),
    of("address", "", Text, "", "Where other machines reach this one; its address on the way to the masters if unset"),
    of("metadata_files", "ECS_ENABLE_CONTAINER_METADATA", Switch, "false", "Containers get a file in which they read about themselves (`ECS_CONTAINER_METADATA_FILE`)"),
    of("metadata_rate", "ECS_TASK_METADATA_RPS_LIMIT", Numbers, "40, 60", "How often a container may ask its agent: so many times a second in the long run, so many at once"),
    of("introspection_addr", "", Text, "127.0.0.1:51678", "Where the agent tells of itself and its tasks over HTTP; nowhere if empty"),
    of("log_level", "ECS_LOGLEVEL", Text, "info", "What the agent logs, to standard error: crit, error, warn, info or debug; `BARQUE_LOG` counts more"),
    of("stop_tasks_on_exit", "", Switch, "false", "Containers stop with the agent; else they run on, and its next start finds them"),
    // What tasks may have.
    of("cpu_units", "", Number, "", "CPU for tasks, 1024 for a core, with `memory_mib`; all of the machine if unset"),
    of("memory_mib", "", Number, "", "Memory for tasks, with `cpu_units`; all of the machine if unset"),
    of("reserved_memory_mib", "ECS_RESERVED_MEMORY", Number, "0", "Memory of the machine that tasks do not get"),
    of("reserved_ports", "ECS_RESERVED_PORTS", Numbers, "22, 2375, 2376, 51678, 51679", "TCP ports that tasks do not get"),
    of("reserved_ports_udp", "ECS_RESERVED_PORTS_UDP", Numbers, "[]", "UDP ports that tasks do not get"),
    of("dynamic_ports", "ECS_DYNAMIC_HOST_PORT_RANGE", Text, "", "Ports of the machine for containers that ask for any, as `40000-41000`; those that the kernel gives out if unset"),
    of("task_pids_max", "ECS_TASK_PIDS_LIMIT", Number, "0", "Most processes and threads of a task; 0 sets none for it as a whole"),
    of("gpu_support", "ECS_ENABLE_GPU_SUPPORT", Switch, "false", "Tasks may have the GPUs that are found here"),
    of("gpus", "", Table, "", "GPUs that are not found by themselves, by id, with their device files"),
    of("metrics", "ECS_DISABLE_METRICS", Opposite, "true", "Masters are told what containers use (`barque top`)"),
    // Images.
    of("pull_behavior", "ECS_IMAGE_PULL_BEHAVIOR", Text, "default", "When a registry is asked: default (always, and without an answer the image that is here will do), always, once, prefer-cached"),
    of("pulls_max", "", Number, "8", "Images pulled at a time"),
    of("registries", "", Table, "", "Users of registries, and how they are reached: see `agent.toml`"),
    of("engine_auth_type", "ECS_ENGINE_AUTH_TYPE", Secret, "", "The form of the next one: docker or dockercfg"),
    of("engine_auth_data", "ECS_ENGINE_AUTH_DATA", Secret, "", "Users of registries in Docker's form, which count more than those of `registries`"),
    of("http_proxy", "HTTP_PROXY", Text, "", "The way to registries; a Docker Engine has its own settings for that"),
    of("https_proxy", "HTTPS_PROXY", Text, "", "The way to those with TLS; as `http_proxy` if unset"),
    of("no_proxy", "NO_PROXY", Text, "", "Hosts, domains and networks that are reached directly, with commas between"),
    // How long things may take.
    of("timeouts.stop", "ECS_CONTAINER_STOP_TIMEOUT", Text, "30s", "Between the polite signal and the other one, if the container definition says nothing"),
    of("timeouts.create", "ECS_CONTAINER_CREATE_TIMEOUT", Text, "4m", "Creating a container"),
    of("timeouts.start", "ECS_CONTAINER_START_TIMEOUT", Text, "3m", "Starting a container"),
    of("timeouts.pull", "ECS_IMAGE_PULL_TIMEOUT", Text, "2h", "Pulling an image"),
    of("timeouts.pull_inactivity", "ECS_IMAGE_PULL_INACTIVITY_TIMEOUT", Text, "1m", "A pull during which nothing comes"),
    of("timeouts.manifest", "ECS_MANIFEST_PULL_TIMEOUT", Text, "1m", "Asking a registry what an image consists of; not with Docker"),
    of("starts_max", "", Number, "8", "Containers created or started at a time"),
    // What is cleared away.
    of("cleanup.task_wait", "ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION", Text, "3h", "From the end of a task until its remains go; at least 1s"),
    of("cleanup.task_wait_jitter", "ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION_JITTER", Text, "0s", "Up to so much longer, another time for each task"),
    of("stopped_tasks_max", "", Number, "100", "Finished tasks whose remains are kept at most"),
    of("cleanup.images", "ECS_DISABLE_IMAGE_CLEANUP", Opposite, "true", "Images go that no task needs"),
    of("cleanup.image_interval", "ECS_IMAGE_CLEANUP_INTERVAL", Text, "30m", "How often; at least 10m"),
    of("cleanup.image_age_min", "ECS_IMAGE_MINIMUM_CLEANUP_AGE", Text, "1h", "How long no task must have asked for an image"),
    of("cleanup.images_per_cycle", "ECS_NUM_IMAGES_DELETE_PER_CYCLE", Number, "5", "How many go at a time, those first that were not asked for the longest"),
    of("cleanup.kept_images", "ECS_EXCLUDE_UNTRACKED_IMAGE", Names, "", "Images that always stay"),
    of("cleanup.disk_free_percent_min", "", Number, "10", "With less free than this, and less than 4 GiB, the machine gets no more tasks; 0 never looks"),
    // What tasks may ask for.
    of("tasks.untrusted", "", Switch, "false", "Refuses privileged containers, host namespaces, devices, added capabilities, volume drivers and unlisted host paths"),
    of("tasks.privileged", "ECS_DISABLE_PRIVILEGED", Opposite, "true", "Containers may be privileged"),
    of("tasks.host_network", "", Switch, "true", "Tasks may use the network of the machine"),
    of("tasks.host_processes", "", Switch, "true", "Tasks may see the processes of the machine"),
    of("tasks.host_ipc", "", Switch, "true", "Tasks may use the shared memory of the machine"),
    of("tasks.disks", "", Switch, "false", "Tasks may have disks as devices"),
    of("block_instance_metadata", "ECS_AWSVPC_BLOCK_IMDS", Switch, "false", "Tasks with an interface of their own cannot reach 169.254.169.254, where clouds answer as the machine"),
    of("tasks.denied_capabilities", "", Names, "", "Capabilities of the kernel that containers cannot add"),
    of("tasks.denied_paths", "", Names, "", "Host paths that cannot be mounted, in addition to [the built-in ones](README.md#what-tasks-may-do-on-a-machine)"),
    of("tasks.allowed_paths", "", Names, "", "Host paths that can be mounted even if they are denied"),
    of("tasks.allowed_read_only_paths", "", Names, "", "Host paths that can be mounted read-only even if they are denied"),
    of("tasks.only_allowed_paths", "", Switch, "false", "Only the paths in those two lists can be mounted"),
    // What operators may do on the machine itself.
    of("operators.commands", "", Switch, "false", "Run commands there: `barque instance run`"),
    of("operators.updates", "", Switch, "false", "Put another program in the place of the agent: `barque instance update-agent`"),
    // What tasks get.
    of("secrets.environment_files", "", Text, "", "Where the environment files of task definitions are: address of an S3 (`https://...`), or a directory with them as `BUCKET/FILE.env`"),
    of("secrets.values", "", Table, "", "Secrets that task definitions name"),
    of("roles", "", Table, "", "What tasks of a role sign requests to AWS with"),
    of("awslogs.endpoint", "", Text, "", "Where the log driver `awslogs` finds CloudWatch Logs; Amazon's own of the region if unset"),
    of("awslogs.credentials", "", Table, "", "What it signs with for tasks whose execution role has nothing in `roles`"),
    // Machines that are none.
    of("instances", "", Number, "", "With the runtime sim: so many instances in one process"),
    of("simulation", "", Table, "", "With the runtime sim: how the machines behave"),
];

/// Variables of ECS's agent that have no meaning here, and why.
#[rustfmt::skip]
pub(super) const WITHOUT_MEANING: &[(&[&str], &str)] = &[
    (&["AWS_DEFAULT_REGION"], "Masters tell the region."),
    (&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "ECS_ALTERNATE_CREDENTIAL_PROFILE"], "The agent shows masters a certificate. What tasks sign with stands in `roles`."),
    (&["ECS_CHECKPOINT"], "The agent always remembers its tasks."),
    (&["ECS_HOST_DATA_DIR", "ECS_AGENT_LABELS", "ECS_AGENT_APPARMOR_PROFILE", "ECS_AGENT_HEALTHCHECK_HOST", "ECS_DISABLE_DOCKER_HEALTH_CHECK"], "The agent is a program and no container."),
    (&["ECS_UPDATES_ENABLED"], "Say `operators.updates`: it lets operators do more than this variable promises."),
    (&["ECS_LOGFILE", "ECS_LOGLEVEL_ON_INSTANCE", "ECS_LOG_DRIVER", "ECS_LOG_OPTS", "ECS_LOG_OUTPUT_FORMAT", "ECS_LOG_ROLLOVER_TYPE", "ECS_LOG_MAX_FILE_SIZE_MB", "ECS_LOG_MAX_ROLL_COUNT"], "The agent logs to standard error, which its service manager keeps."),
    (&["ECS_POLL_METRICS", "ECS_POLLING_METRICS_WAIT_DURATION"], "What containers use is read from control groups every ten seconds, at no cost for the runtime."),
    (&["ECS_ENABLE_RUNTIME_STATS"], "There are no profiles of the agent."),
    (&["ECS_PULL_DEPENDENT_CONTAINERS_UPFRONT"], "All images of a task are pulled at its beginning."),
    (&["ECS_AVAILABLE_LOGGING_DRIVERS", "ECS_SELINUX_CAPABLE", "ECS_APPARMOR_CAPABLE", "ECS_NVIDIA_RUNTIME"], "The agent asks its runtime what it can do, and advertises that."),
    (&["ECS_ENABLE_TASK_IAM_ROLE", "ECS_ENABLE_TASK_IAM_ROLE_NETWORK_HOST"], "Tasks get credentials, in every network mode."),
    (&["ECS_ENABLE_TASK_CPU_MEM_LIMIT"], "The limits of a task always hold."),
    (&["ECS_CGROUP_PATH", "ECS_CGROUP_CPU_PERIOD"], "Control groups are found where the kernel says they are."),
    (&["ECS_ENABLE_TASK_ENI", "ECS_ENABLE_HIGH_DENSITY_ENI", "ECS_CNI_PLUGINS_PATH", "ECS_AWSVPC_ADDITIONAL_LOCAL_ROUTES"], "Interfaces of tasks need no plugins: they are there where the agent is root."),
    (&["ECS_SHARED_VOLUME_MATCH_FULL_CONFIG"], "A shared volume is known by its name."),
    (&["ECS_CONTAINER_INSTANCE_PROPAGATE_TAGS_FROM"], "Tags of instances of Amazon EC2 are not read. Say `instance_tags`."),
    (&["ECS_ENABLE_UNTRACKED_IMAGE_CLEANUP", "NON_ECS_IMAGE_MINIMUM_CLEANUP_AGE"], "Only what was pulled for tasks is ever cleared away."),
    (&["ECS_ENABLE_SPOT_INSTANCE_DRAINING", "ECS_WARM_POOLS_CHECK"], "They are about instances of Amazon EC2. Drain a machine with `barque instance drain`."),
    (&["ECS_ENABLE_AWSLOGS_EXECUTIONROLE_OVERRIDE"], "The log driver `awslogs` always signs as the execution role, if `roles` has something for it."),
    (&["ECS_EXCLUDE_IPV6_PORTBINDING"], "Only bindings of IPv4 are told."),
    (&["ECS_SKIP_LOCALHOST_TRAFFIC_FILTER", "ECS_ALLOW_OFFHOST_INTROSPECTION_ACCESS", "ECS_OFFHOST_INTROSPECTION_INTERFACE_NAME"], "The agent answers where `introspection_addr` says, and changes no firewall for it."),
    (&["ECS_EBSTA_SUPPORTED", "ECS_FSX_WINDOWS_FILE_SERVER_SUPPORTED"], "There are no such volumes."),
    (&["ECS_GMSA_SUPPORTED", "CREDENTIALS_FETCHER_HOST", "CREDENTIALS_FETCHER_SECRET_NAME_FOR_DOMAINLESS_GMSA"], "There is no Active Directory for tasks."),
    (&["ECS_ENABLE_CPU_UNBOUNDED_WINDOWS_WORKAROUND", "ECS_ENABLE_MEMORY_UNBOUNDED_WINDOWS_WORKAROUND"], "Only Linux runs containers here."),
];
