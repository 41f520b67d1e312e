use alloc::string::String;

use crate::status::wire_enum;

/// The CPU architecture and operating system that a task requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RuntimePlatform {
    /// CPU architecture.
    pub cpu_architecture: Option<CpuArchitecture>,
    /// Operating system family.
    pub operating_system_family: Option<OperatingSystemFamily>,
}

wire_enum!(
    /// A CPU architecture.
    CpuArchitecture {
        /// 64-bit x86.
        X86_64 = "X86_64",
        /// 64-bit ARM.
        Arm64 = "ARM64",
    }
);

wire_enum!(
    /// An operating system family.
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

/// The isolation of a task from its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrustedExecution {
    /// Isolation mode.
    pub isolation_mode: IsolationMode,
    /// Attestation policy; only for CONFIDENTIAL_SANDBOX.
    pub attestation_policy: String,
}

wire_enum!(
    /// The level of isolation of a task from its host.
    IsolationMode {
        /// Ordinary container isolation.
        Shared = "SHARED",
        /// A dedicated virtual machine.
        IsolatedSandbox = "ISOLATED_SANDBOX",
        /// A dedicated virtual machine whose memory the host cannot read.
        ConfidentialSandbox = "CONFIDENTIAL_SANDBOX",
    }
);
