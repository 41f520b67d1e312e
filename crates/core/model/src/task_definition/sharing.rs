use crate::status::wire_enum;

wire_enum!(
    /// `pidMode`: which processes containers see beside their own.
    PidMode {
        /// Those of the machine.
        Host = "host",
        /// Those of the task.
        Task = "task",
    }
);

wire_enum!(
    /// `ipcMode`: whose shared memory, semaphores and queues containers use.
    IpcMode {
        /// Those of the machine.
        Host = "host",
        /// Those of the task.
        Task = "task",
        /// Each its own.
        None = "none",
    }
);
