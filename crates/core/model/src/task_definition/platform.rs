use alloc::string::String;

use crate::status::wire_enum;

/// What a task must find on its machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RuntimePlatform {
    /// Its processors.
    pub cpu_architecture: Option<CpuArchitecture>,
    /// Its operating system.
    pub operating_system_family: Option<OperatingSystemFamily>,
}

wire_enum!(
    /// Processors.
    CpuArchitecture {
        /// Intel's and AMD's.
        X86_64 = "X86_64",
        /// ARM's.
        Arm64 = "ARM64",
    }
);

wire_enum!(
    /// Operating systems.
    OperatingSystemFamily {
        /// Linux.
        Linux = "LINUX",
        /// Windows Server 2016.
        WindowsServer2016Full = "WINDOWS_SERVER_2016_FULL",
        /// Windows Server 2019.
        WindowsServer2019Full = "WINDOWS_SERVER_2019_FULL",
        /// Windows Server 2019 without a desktop.
        WindowsServer2019Core = "WINDOWS_SERVER_2019_CORE",
        /// Windows Server 2004 without a desktop.
        WindowsServer2004Core = "WINDOWS_SERVER_2004_CORE",
        /// Windows Server 20H2 without a desktop.
        WindowsServer20H2Core = "WINDOWS_SERVER_20H2_CORE",
        /// Windows Server 2022.
        WindowsServer2022Full = "WINDOWS_SERVER_2022_FULL",
        /// Windows Server 2022 without a desktop.
        WindowsServer2022Core = "WINDOWS_SERVER_2022_CORE",
        /// Windows Server 2025.
        WindowsServer2025Full = "WINDOWS_SERVER_2025_FULL",
        /// Windows Server 2025 without a desktop.
        WindowsServer2025Core = "WINDOWS_SERVER_2025_CORE",
    }
);

/// How far a task is kept apart from its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustedExecution {
    /// How far.
    pub isolation_mode: IsolationMode,
    /// What the sandbox must prove; only for CONFIDENTIAL_SANDBOX.
    pub attestation_policy: String,
}

wire_enum!(
    /// How far a task is kept apart from its machine.
    IsolationMode {
        /// As any container.
        Shared = "SHARED",
        /// In a machine of its own.
        IsolatedSandbox = "ISOLATED_SANDBOX",
        /// In one whose memory the host cannot read.
        ConfidentialSandbox = "CONFIDENTIAL_SANDBOX",
    }
);
