use crate::status::wire_enum;

wire_enum!(
    /// `pidMode`: the PID namespace that containers share.
    PidMode {
        /// The host's namespace.
        Host = "host",
        /// One namespace per task.
        Task = "task",
    }
);

wire_enum!(
    /// `ipcMode`: the IPC namespace (shared memory, semaphores and queues) that containers share.
    IpcMode {
        /// The host's namespace.
        Host = "host",
        /// One namespace per task.
        Task = "task",
        /// A private namespace per container.
        None = "none",
    }
);
