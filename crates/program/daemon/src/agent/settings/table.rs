//! Lists all agent settings and all unsupported ECS agent variables. A test generates
//! `deploy/docs/reference/agent-settings.md` from these lists.

use crate::agent::error::ConfigError;
use toml::Value;

/// Description of an agent setting.
#[derive(Debug)]
pub(super) struct Setting {
    /// Key in the configuration file, such as `cleanup.task_wait`.
    pub(super) key: &'static str,
    /// Equivalent environment variable, or empty if there is none.
    pub(super) variable: &'static str,
    /// Value syntax.
    pub(super) kind: Kind,
    /// Default value, or empty if there is no fixed default.
    pub(super) default: &'static str,
    /// Help text.
    pub(super) about: &'static str,
}

/// Syntax of a value in a flag or a variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Number,
    Numbers,
    /// `true` or `false`.
    Switch,
    /// A switch whose variable is negated, such as `ECS_DISABLE_METRICS`.
    NegatedSwitch,
    /// A comma-separated list.
    Names,
    /// A JSON object of names and values.
    Pairs,
    /// A secret, which is never accepted on the command line.
    Secret,
    /// A table, which only the file can set.
    Table,
}

impl Kind {
    /// Parses a value.
    ///
    /// # Errors
    ///
    /// Returns an error that states the expected syntax.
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
            Self::Switch | Self::NegatedSwitch => {
                let read = text.to_ascii_lowercase().parse().map(Value::Boolean);
                read.map_err(|_| invalid("true or false"))
            }
            Self::Table => Err(ConfigError::FileOnly),
        }
    }

    /// Returns the value placeholder for the help text.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Text | Self::Secret | Self::Table => "VALUE",
            Self::Number => "NUMBER",
            Self::Numbers => "NUMBER,...",
            Self::Switch | Self::NegatedSwitch => "true|false",
            Self::Names => "VALUE,...",
            Self::Pairs => "JSON",
        }
    }
}

impl Setting {
    /// Returns the flag name without the leading hyphens.
    pub(super) fn flag(&self) -> String {
        self.key.replace(['.', '_'], "-")
    }

    pub(super) fn has_flag(&self) -> bool {
        !matches!(self.kind, Secret | Table)
    }

    /// Parses the value of the setting's variable.
    ///
    /// # Errors
    ///
    /// Returns an error that states the expected syntax.
    pub(super) fn parse_variable(&self, text: &str) -> Result<Value, ConfigError> {
        match (self.kind, self.kind.read(text)?) {
            (NegatedSwitch, Value::Boolean(is_off)) => Ok(Value::Boolean(!is_off)),
            (_, value) => Ok(value),
        }
    }
}

const fn setting(
    key: &'static str,
    variable: &'static str,
    kind: Kind,
    default: &'static str,
    about: &'static str,
) -> Setting {
    Setting { key, variable, kind, default, about }
}

use Kind::{Names, NegatedSwitch, Number, Numbers, Pairs, Secret, Switch, Table, Text};

/// All settings, most commonly used first.
#[rustfmt::skip]
pub(super) const SETTINGS: &[Setting] = &[
    setting("cluster", "ECS_CLUSTER", Text, "default", "Cluster to join"),
    setting("name", "", Text, "", "Instance name; defaults to the host name"),
    setting("zone", "", Text, "", "Availability zone of the instance"),
    setting("masters", "", Names, "", "Seed masters, as gRPC host:port; the agent discovers the other masters from them"),
    setting("join_token", "", Secret, "", "Token printed by `barque authority token`; required only on first start"),
    setting("join_token_file", "", Text, "", "File that contains the join token, such as a container secret; read only on first start"),
    setting("group", "", Text, "", "Instance group of the host, for use by a capacity provider"),
    setting("attributes", "ECS_INSTANCE_ATTRIBUTES", Pairs, "{}", "Instance attributes, applied at first registration"),
    setting("instance_tags", "ECS_CONTAINER_INSTANCE_TAGS", Pairs, "{}", "Instance tags, applied if the instance has none"),
    setting("data_dir", "ECS_DATADIR", Text, "/var/lib/barque/agent", "Directory for containers and the task checkpoint"),
    setting("images_dir", "", Text, "", "Image directory, which agents on one host can share; defaults to a directory in `data_dir`"),
    setting("runtime", "", Text, "auto", "Container runtime: oci, docker, sim, or auto (oci if supported, otherwise docker)"),
    setting("docker_host", "DOCKER_HOST", Text, "unix:///var/run/docker.sock", "Docker Engine socket"),
    setting("address", "", Text, "", "Address at which other hosts reach this one; defaults to the source address of the route to the \
     masters"),
    setting("ingress_address", "", Text, "", "IPv4 address at which this host accepts clients of load balancers, or `auto` for `address`; if \
     empty, the host runs no load balancer nodes"),
    setting("ingress_extra_addresses", "", Names, "", "Further IPv4 and IPv6 addresses, which can float between hosts, at which all \
     internet-facing load balancers accept clients"),
    setting("ingress_spare_addresses", "", Names, "", "IPv4 and IPv6 addresses, which can float between hosts, for load balancers \
     that have the same port as another"),
    setting("ingress_published_addresses", "", Pairs, "", "The address that DNS publishes in place of each address of this host, as behind NAT"),
    setting("ingress_dns_addr", "", Text, "", "Listen address, such as `192.0.2.10:53`, at which outside resolvers can query the names of load \
     balancers; off by default"),
    setting("ingress_reserved_ports", "", Numbers, "22, 2375, 2376, 4789, 7010, 7020, 7030, 7050, 7060, 51678, 51679", "TCP and UDP ports that load \
     balancers cannot bind, or reach on a loopback address; the agent's own ports are always reserved"),
    setting("ingress_threads", "", Number, "", "Threads of the proxy for load balancers and Service Connect; defaults to the number of cores, at most 4"),
    setting("routed_sources", "", Names, "", "IPv4 CIDR blocks whose hosts may route packets through this host to the addresses of its tasks"),
    setting("metadata_files", "ECS_ENABLE_CONTAINER_METADATA", Switch, "false", "Give each container a metadata file (`ECS_CONTAINER_METADATA_FILE`)"),
    setting("metadata_rate", "ECS_TASK_METADATA_RPS_LIMIT", Numbers, "40, 60", "Rate limit for a container's metadata requests: steady rate per second, burst size"),
    setting("introspection_addr", "", Text, "127.0.0.1:51678", "Listen address of the HTTP introspection API; empty disables it"),
    setting("monitoring_addr", "", Text, "0.0.0.0:7050", "Listen address of `/livez`, `/readyz` and `/metrics`; empty disables them"),
    setting("log_level", "ECS_LOGLEVEL", Text, "info", "Level of the log on standard error: crit, error, warn, info or debug; `BARQUE_LOG` takes precedence"),
    setting("stop_tasks_on_exit", "", Switch, "false", "Stop containers when the agent exits; otherwise they keep running and are adopted on the next start"),
    // Task resources.
    setting("cpu_units", "", Number, "", "CPU units for tasks (1024 per core), set together with `memory_mib`; defaults to all of the \
     host's CPU"),
    setting("memory_mib", "", Number, "", "Memory for tasks, set together with `cpu_units`; defaults to all of the host's memory"),
    setting("reserved_memory_mib", "ECS_RESERVED_MEMORY", Number, "0", "Host memory withheld from tasks"),
    setting("reserved_ports", "ECS_RESERVED_PORTS", Numbers, "22, 2375, 2376, 51678, 51679", "TCP ports that tasks cannot bind"),
    setting("reserved_ports_udp", "ECS_RESERVED_PORTS_UDP", Numbers, "[]", "UDP ports that tasks cannot bind"),
    setting("dynamic_ports", "ECS_DYNAMIC_HOST_PORT_RANGE", Text, "", "Range for dynamic host ports, such as `40000-41000`; defaults to the kernel's ephemeral range"),
    setting("task_pids_max", "ECS_TASK_PIDS_LIMIT", Number, "0", "Maximum number of processes and threads per task; 0 means no task-level limit, or 4096 with `tasks.untrusted`"),
    setting("gpu_support", "ECS_ENABLE_GPU_SUPPORT", Switch, "false", "Offer GPUs detected on the host to tasks"),
    setting("gpus", "", Table, "", "Device files of GPUs that are not detected automatically, by GPU ID"),
    setting("metrics", "ECS_DISABLE_METRICS", NegatedSwitch, "true", "Report container resource usage to the masters (`barque top`)"),
    // Images.
    setting("pull_behavior", "ECS_IMAGE_PULL_BEHAVIOR", Text, "default", "Image pull policy: default (always pull, fall back to the cached image), always, once or \
     prefer-cached"),
    setting("pulls_max", "", Number, "8", "Maximum number of concurrent image pulls"),
    setting("registries", "", Table, "", "Registry credentials and connection settings; see `agent.toml`"),
    setting("engine_auth_type", "ECS_ENGINE_AUTH_TYPE", Secret, "", "Format of `engine_auth_data`: docker or dockercfg"),
    setting("engine_auth_data", "ECS_ENGINE_AUTH_DATA", Secret, "", "Registry credentials in Docker's format; they take precedence over `registries`"),
    setting("http_proxy", "HTTP_PROXY", Text, "", "Proxy for the masters and for registries; Docker Engine pulls with its own proxy settings"),
    setting("https_proxy", "HTTPS_PROXY", Text, "", "Proxy for the masters and for TLS registries; defaults to `http_proxy`"),
    setting("no_proxy", "NO_PROXY", Text, "", "Comma-separated hosts, domains and networks that bypass the proxy"),
    setting("proxy_masters", "", Switch, "true", "Reach the masters through the proxy; if false, it applies only to registries"),
    // Timeouts.
    setting("timeouts.stop", "ECS_CONTAINER_STOP_TIMEOUT", Text, "30s", "Time between the stop signal and SIGKILL, unless the container definition sets one"),
    setting("timeouts.create", "ECS_CONTAINER_CREATE_TIMEOUT", Text, "4m", "Timeout for creating a container"),
    setting("timeouts.start", "ECS_CONTAINER_START_TIMEOUT", Text, "3m", "Timeout for starting a container"),
    setting("timeouts.pull", "ECS_IMAGE_PULL_TIMEOUT", Text, "2h", "Timeout for pulling an image"),
    setting("timeouts.pull_inactivity", "ECS_IMAGE_PULL_INACTIVITY_TIMEOUT", Text, "1m", "Timeout for a pull that receives no data"),
    setting("timeouts.manifest", "ECS_MANIFEST_PULL_TIMEOUT", Text, "1m", "Timeout for fetching an image manifest; does not apply to Docker"),
    setting("starts_max", "", Number, "8", "Maximum number of containers created or started concurrently"),
    // Cleanup.
    setting("cleanup.task_wait", "ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION", Text, "3h", "Time from when a task stops until its resources are removed; at least 1s"),
    setting("cleanup.task_wait_jitter", "ECS_ENGINE_TASK_CLEANUP_WAIT_DURATION_JITTER", Text, "0s", "Maximum random delay added to `cleanup.task_wait`, chosen per task"),
    setting("stopped_tasks_max", "", Number, "100", "Maximum number of stopped tasks whose resources are retained"),
    setting("cleanup.images", "ECS_DISABLE_IMAGE_CLEANUP", NegatedSwitch, "true", "Remove unused images"),
    setting("cleanup.image_interval", "ECS_IMAGE_CLEANUP_INTERVAL", Text, "30m", "Interval between image garbage collection cycles; at least 10m"),
    setting("cleanup.image_age_min", "ECS_IMAGE_MINIMUM_CLEANUP_AGE", Text, "1h", "How long an image must be unused before it can be removed"),
    setting("cleanup.images_per_cycle", "ECS_NUM_IMAGES_DELETE_PER_CYCLE", Number, "5", "Maximum number of images removed per cycle, least recently used first"),
    setting("cleanup.kept_images", "ECS_EXCLUDE_UNTRACKED_IMAGE", Names, "", "Images that are never removed"),
    setting("cleanup.disk_free_percent_min", "", Number, "10", "The instance receives no new tasks while free disk space is below both this percentage and 4 \
     GiB; 0 disables the check"),
    // Task policy.
    setting("tasks.untrusted", "", Switch, "false", "Allow only task settings that stay within the task, limit its processes, block link-local \
     addresses, and use only public registries and log servers"),
    setting("outbound_networks", "", Names, "", "CIDR blocks of registries and log servers that tasks may name although the task policy refuses them"),
    setting("outbound_sockets", "", Names, "", "Unix sockets of log servers that tasks may name; without `tasks.untrusted`, `/dev/log` is also allowed"),
    setting("tasks.privileged", "ECS_DISABLE_PRIVILEGED", NegatedSwitch, "true", "Allow privileged containers"),
    setting("tasks.kubernetes_nodes", "", Switch, "false", "Allow EKS to run Kubernetes nodes, which are privileged: a user who may create \
     privileged pods controls this host"),
    setting("tasks.host_network", "", Switch, "true", "Allow tasks to use the host's network namespace"),
    setting("tasks.host_processes", "", Switch, "true", "Allow tasks to use the host's PID namespace"),
    setting("tasks.host_ipc", "", Switch, "true", "Allow tasks to use the host's IPC namespace"),
    setting("tasks.disks", "", Switch, "false", "Allow tasks to use disks as devices"),
    setting("block_instance_metadata", "ECS_AWSVPC_BLOCK_IMDS", Switch, "false", "Block `awsvpc` tasks from the cloud's instance metadata service at 169.254.169.254"),
    setting("tasks.denied_capabilities", "", Names, "", "Linux capabilities that containers cannot add"),
    setting("tasks.denied_paths", "", Names, "", "Host paths that cannot be mounted, in addition to the built-in protected paths"),
    setting("tasks.allowed_paths", "", Names, "", "Host paths that can be mounted even if they are denied"),
    setting("tasks.allowed_read_only_paths", "", Names, "", "Host paths that can be mounted read-only even if they are denied"),
    setting("tasks.only_allowed_paths", "", Switch, "false", "Allow mounting only the paths in `tasks.allowed_paths` and `tasks.allowed_read_only_paths`"),
    // Operator policy.
    setting("operators.commands", "", Switch, "false", "Allow operators to run commands on the host (`barque instance run`)"),
    setting("operators.updates", "", Switch, "false", "Allow operators to replace the agent binary (`barque instance update-agent`)"),
    // Secrets and credentials.
    setting("secrets.environment_files", "", Text, "", "Location of environment files: an S3 endpoint (`https://...`), or a directory that holds them as \
     `BUCKET/FILE.env`"),
    setting("secrets.values", "", Table, "", "Values of the secrets that task definitions refer to"),
    setting("roles", "", Table, "", "AWS credentials for each task role"),
    setting("awslogs.endpoint", "", Text, "", "CloudWatch Logs endpoint for the `awslogs` log driver; defaults to AWS if the agent has credentials for the task, and otherwise to the masters"),
    setting("awslogs.credentials", "", Table, "", "Credentials for the `awslogs` log driver if the task's execution role is not in `roles`"),
    setting("awslogs.to_masters", "", Switch, "false", "Send `awslogs` logs to the masters even if the agent has an endpoint or credentials"),
    setting("awslogs.agent_log", "", Switch, "false", "Store the agent's own log on the masters, in the log group `/barque/agents`"),
    // Simulation.
    setting("instances", "", Number, "", "Number of simulated instances in this process (sim runtime only)"),
    setting("simulation", "", Table, "", "Behaviour of the simulated hosts (sim runtime only)"),
];

/// ECS agent variables that Barque does not support, with the reason.
#[rustfmt::skip]
pub(super) const UNSUPPORTED_VARIABLES: &[(&[&str], &str)] = &[
    (&["AWS_DEFAULT_REGION"], "The masters provide the region."),
    (&["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "ECS_ALTERNATE_CREDENTIAL_PROFILE"], "The agent authenticates to the masters with a certificate. Task credentials are set in `roles`."),
    (&["ECS_CHECKPOINT"], "The agent always checkpoints its tasks."),
    (&["ECS_HOST_DATA_DIR", "ECS_AGENT_LABELS", "ECS_AGENT_APPARMOR_PROFILE", "ECS_AGENT_HEALTHCHECK_HOST", "ECS_DISABLE_DOCKER_HEALTH_CHECK"], "The agent does not run in a container."),
    (&["ECS_UPDATES_ENABLED"], "Set `operators.updates` instead. It grants operators more than this variable implies."),
    (&["ECS_LOGFILE", "ECS_LOGLEVEL_ON_INSTANCE", "ECS_LOG_DRIVER", "ECS_LOG_OPTS", "ECS_LOG_OUTPUT_FORMAT", "ECS_LOG_ROLLOVER_TYPE", "ECS_LOG_MAX_FILE_SIZE_MB", "ECS_LOG_MAX_ROLL_COUNT"], "The agent logs to standard error, which the service manager captures."),
    (&["ECS_POLL_METRICS", "ECS_POLLING_METRICS_WAIT_DURATION"], "Container usage is read from cgroups every ten seconds, without load on the runtime."),
    (&["ECS_ENABLE_RUNTIME_STATS"], "The agent has no profiling endpoint."),
    (&["ECS_PULL_DEPENDENT_CONTAINERS_UPFRONT"], "All images of a task are pulled when the task starts."),
    (&["ECS_AVAILABLE_LOGGING_DRIVERS", "ECS_SELINUX_CAPABLE", "ECS_APPARMOR_CAPABLE", "ECS_NVIDIA_RUNTIME"], "The agent detects and advertises the capabilities of its runtime."),
    (&["ECS_ENABLE_TASK_IAM_ROLE", "ECS_ENABLE_TASK_IAM_ROLE_NETWORK_HOST"], "Tasks receive credentials in every network mode."),
    (&["ECS_ENABLE_TASK_CPU_MEM_LIMIT"], "Task-level limits are always enforced."),
    (&["ECS_CGROUP_PATH", "ECS_CGROUP_CPU_PERIOD"], "The cgroup paths are read from the kernel."),
    (&["ECS_ENABLE_TASK_ENI", "ECS_ENABLE_HIGH_DENSITY_ENI", "ECS_CNI_PLUGINS_PATH", "ECS_AWSVPC_ADDITIONAL_LOCAL_ROUTES"], "Task network interfaces need no plugins. They are available when the agent runs as root."),
    (&["ECS_SHARED_VOLUME_MATCH_FULL_CONFIG"], "Shared volumes are matched by name."),
    (&["ECS_CONTAINER_INSTANCE_PROPAGATE_TAGS_FROM"], "Amazon EC2 instance tags are not read. Set `instance_tags` instead."),
    (&["ECS_ENABLE_UNTRACKED_IMAGE_CLEANUP", "NON_ECS_IMAGE_MINIMUM_CLEANUP_AGE"], "Only images that were pulled for tasks are removed."),
    (&["ECS_ENABLE_SPOT_INSTANCE_DRAINING", "ECS_WARM_POOLS_CHECK"], "This applies only to Amazon EC2 instances. Drain an instance with `barque instance drain`."),
    (&["ECS_ENABLE_AWSLOGS_EXECUTIONROLE_OVERRIDE"], "The `awslogs` log driver always uses the execution role if `roles` has credentials for it."),
    (&["ECS_EXCLUDE_IPV6_PORTBINDING"], "Only IPv4 port bindings are reported."),
    (&["ECS_SKIP_LOCALHOST_TRAFFIC_FILTER", "ECS_ALLOW_OFFHOST_INTROSPECTION_ACCESS", "ECS_OFFHOST_INTROSPECTION_INTERFACE_NAME"], "The agent listens on `introspection_addr` and does not change firewall rules for it."),
    (&["ECS_EBSTA_SUPPORTED", "ECS_FSX_WINDOWS_FILE_SERVER_SUPPORTED"], "These volume types are not supported."),
    (&["ECS_GMSA_SUPPORTED", "CREDENTIALS_FETCHER_HOST", "CREDENTIALS_FETCHER_SECRET_NAME_FOR_DOMAINLESS_GMSA"], "Active Directory is not supported for tasks."),
    (&["ECS_ENABLE_CPU_UNBOUNDED_WINDOWS_WORKAROUND", "ECS_ENABLE_MEMORY_UNBOUNDED_WINDOWS_WORKAROUND"], "Only Linux containers are supported."),
];
