//! Options of a test installation.

pub use barque_test_support::need::UNPRIVILEGED_ID;

/// Non-default region and account, for installations that use a custom scope.
pub const CUSTOM_SCOPE: [&str; 2] = ["eu-west-1", "123456789012"];

/// Container runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Runtime {
    /// Barque's built-in runtime.
    Oci,
    /// Docker Engine.
    Docker,
    /// The simulated runtime.
    Sim,
}

impl Runtime {
    /// Returns the name used on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Oci => "oci",
            Self::Docker => "docker",
            Self::Sim => "sim",
        }
    }

    /// Returns whether containers are real processes.
    #[must_use]
    pub fn is_real(self) -> bool {
        self != Self::Sim
    }
}

/// Options of `barque dev`.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Number of masters.
    pub masters: u16,
    /// Number of agents.
    pub agents: u16,
    /// Container runtime.
    pub runtime: Runtime,
    /// Whether exited processes are restarted.
    pub restarts: bool,
    /// Whether to run as an unprivileged user even if the test is root.
    pub unprivileged: bool,
    /// What the host offers to that user. `None` leaves the host as it is.
    pub rootless_host: Option<RootlessHost>,
    /// Whether connections are encrypted.
    pub tls: bool,
    /// Whether every connection to a master goes through a [`Switch`](crate::switch::Switch).
    pub switched: bool,
    /// Whether the user data of Auto Scaling groups is executed.
    pub runs_user_data: bool,
    /// Whether the Lambda runtime `python3.13` is the image `runtime:1` of the built-in registry.
    pub has_function_runtime: bool,
    /// Whether the agents run Kubernetes nodes.
    pub allows_kubernetes_nodes: bool,
    /// Whether backups are configured, as they are for users.
    pub has_backups: bool,
    /// Whether the demo is deployed.
    pub demo: bool,
    /// Whether to use a non-default region and account, and let `barque dev` select the runtime.
    pub custom_scope: bool,
    /// Contents of `secrets.toml`, or empty for none. `@DIR` expands to the test's scratch directory.
    pub secrets: &'static str,
    /// Whether tasks may mount the host's Python, which may be installed in a home directory.
    pub mounts_python: bool,
    /// Whether the path of the data directory is too long for a Unix socket address.
    pub long_data_dir: bool,
    /// Loopback port to which all processes export traces.
    pub otlp_port: Option<u16>,
}

impl Options {
    /// Returns options for three masters and three agents in three zones.
    #[must_use]
    pub fn new(runtime: Runtime) -> Self {
        Self {
            masters: 3,
            agents: 3,
            runtime,
            restarts: true,
            unprivileged: false,
            rootless_host: None,
            tls: false,
            switched: false,
            runs_user_data: false,
            has_function_runtime: false,
            allows_kubernetes_nodes: false,
            has_backups: false,
            demo: false,
            custom_scope: false,
            secrets: "",
            mounts_python: false,
            long_data_dir: false,
            otlp_port: None,
        }
    }

    /// Returns options for three masters and no agents.
    #[must_use]
    pub fn without_agents() -> Self {
        Self { agents: 0, ..Self::new(Runtime::Sim) }
    }

    /// Runs the installation as an unprivileged user.
    #[must_use]
    pub fn as_unprivileged_user(self) -> Self {
        Self { unprivileged: true, ..self }
    }

    /// Runs the installation as an unprivileged user, who sees `host`. The test must be root.
    #[must_use]
    pub fn on_rootless_host(self, host: RootlessHost) -> Self {
        Self { rootless_host: Some(host), ..self.as_unprivileged_user() }
    }

    /// Uses [a non-default region and account](CUSTOM_SCOPE) and the runtime that `barque dev` selects.
    #[must_use]
    pub fn custom_scope(self) -> Self {
        Self { custom_scope: true, ..self }
    }

    /// Encrypts and authenticates all connections.
    #[must_use]
    pub fn with_tls(self) -> Self {
        Self { tls: true, ..self }
    }

    /// Routes connections through a switch that can inject network faults.
    #[must_use]
    pub fn with_switch(self) -> Self {
        Self { switched: true, ..self }
    }

    /// Uses a data directory whose path is too long for a Unix socket address.
    #[must_use]
    pub fn with_long_data_dir(self) -> Self {
        Self { long_data_dir: true, ..self }
    }

    /// Disables restarting of exited processes.
    #[must_use]
    pub fn no_restart(self) -> Self {
        Self { restarts: false, ..self }
    }
}

/// What a host offers for rootless containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RootlessHost {
    /// Subordinate IDs, `/dev/net/tun` and `pasta`.
    Pasta,
    /// Subordinate IDs, `/dev/net/tun` and `slirp4netns`.
    Slirp4netns,
    /// None of these.
    Bare,
    /// None of these, but access to Docker Engine.
    Docker,
}

impl RootlessHost {
    /// The only name server of these hosts. Like systemd's, it has a loopback address. A test that needs it starts it.
    pub const NAME_SERVER: &str = "127.0.53.7";

    /// Returns a command that runs `program` as the unprivileged user, in a mount namespace that shows this host.
    #[must_use]
    pub fn command(self, program: &std::path::Path) -> std::process::Command {
        let (hidden, range, tun_mode) = match self {
            Self::Pasta => ("slirp4netns", "500000:65536", "666"),
            Self::Slirp4netns => ("pasta", "500000:65536", "666"),
            Self::Bare | Self::Docker => ("pasta slirp4netns", "0:0", "600"),
        };
        let groups = if self == Self::Docker {
            "--groups $(stat -c %g /var/run/docker.sock)"
        } else {
            "--clear-groups"
        };

        let name_server = Self::NAME_SERVER;
        let script = format!(
            r#"mkdir -p /dev/net; mount -t tmpfs devices /dev/net; mknod -m {tun_mode} /dev/net/tun c 10 200
            echo {UNPRIVILEGED_ID}:{range} > /dev/net/ranges
            for file in /etc/subuid /etc/subgid; do mount --bind /dev/net/ranges $file; done
            echo nameserver {name_server} > /dev/net/resolver; mount --bind /dev/net/resolver /etc/resolv.conf
            for name in {hidden}; do mount --bind /dev/null $(command -v $name); done
            exec setpriv --reuid {UNPRIVILEGED_ID} --regid {UNPRIVILEGED_ID} {groups} "$@""#
        );

        let mut command = std::process::Command::new("unshare");
        command.args(["--mount", "sh", "-ec", &script, "sh"]).arg(program);
        command
    }
}
