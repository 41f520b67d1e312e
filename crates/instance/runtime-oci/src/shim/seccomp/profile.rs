//! The system calls that a container may make. The policy is that of Docker's default profile. Where Docker
//! Engine 20.10 and later versions differ on a call with effects outside the calling process, the stricter
//! one applies.
//!
//! Names are separated by white space. A name that an ABI lacks has no effect there.

use std::collections::BTreeSet;

use nix::libc;
use seccompiler::{BackendError, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};

/// The highest system call number that this profile covers on every ABI: `removexattrat` (Linux 6.13).
pub(super) const NEWEST_SYSCALL: u32 = 466;

const FILES: &str = "
    access faccessat faccessat2 chdir fchdir getcwd umask creat open openat openat2
    chmod fchmod fchmodat fchmodat2 chown chown32 fchown fchown32 fchownat lchown lchown32
    link linkat symlink symlinkat readlink readlinkat rename renameat renameat2 unlink unlinkat
    mkdir mkdirat rmdir mknod mknodat getdents getdents64 truncate truncate64 ftruncate ftruncate64 fallocate
    stat stat64 lstat lstat64 fstat fstat64 fstatat fstatat64 newfstatat statx
    statfs statfs64 fstatfs fstatfs64 listmount statmount utime utimes futimesat utimensat utimensat_time64
    getxattr fgetxattr lgetxattr getxattrat setxattr fsetxattr lsetxattr setxattrat
    listxattr flistxattr llistxattr listxattrat removexattr fremovexattr lremovexattr removexattrat
    inotify_init inotify_init1 inotify_add_watch inotify_rm_watch fanotify_mark";

const DESCRIPTORS: &str = "
    close close_range dup dup2 dup3 fcntl fcntl64 flock ioctl pipe pipe2 lseek _llseek
    read readv pread64 preadv preadv2 write writev pwrite64 pwritev pwritev2
    copy_file_range sendfile sendfile64 splice tee vmsplice
    sync syncfs fsync fdatasync sync_file_range arm_sync_file_range
    cachestat readahead fadvise64 fadvise64_64 arm_fadvise64_64
    select _newselect pselect6 pselect6_time64 poll ppoll ppoll_time64 eventfd eventfd2
    epoll_create epoll_create1 epoll_ctl epoll_ctl_old epoll_wait epoll_wait_old epoll_pwait epoll_pwait2
    io_setup io_destroy io_submit io_cancel io_getevents io_pgetevents io_pgetevents_time64";

const MEMORY: &str = "
    brk mmap mmap2 mremap munmap mprotect mseal msync madvise mincore remap_file_pages map_shadow_stack
    mlock mlock2 mlockall munlock munlockall membarrier memfd_create memfd_secret pkey_alloc pkey_free pkey_mprotect";

const PROCESSES: &str = "
    fork vfork execve execveat exit exit_group wait4 waitid waitpid pidfd_open process_mrelease
    getpid getppid gettid getpgid setpgid getpgrp getsid setsid prctl arch_prctl modify_ldt
    get_thread_area set_thread_area set_tid_address get_robust_list set_robust_list rseq
    futex futex_time64 futex_wait futex_waitv futex_wake futex_requeue
    getrlimit ugetrlimit setrlimit prlimit64 getrusage times getpriority setpriority ioprio_get ioprio_set getcpu
    sched_yield sched_getaffinity sched_setaffinity sched_getattr sched_setattr sched_getparam sched_setparam
    sched_getscheduler sched_setscheduler sched_get_priority_max sched_get_priority_min
    sched_rr_get_interval sched_rr_get_interval_time64
    ptrace uretprobe uname sysinfo getrandom";

const CREDENTIALS: &str = "
    getuid getuid32 geteuid geteuid32 getresuid getresuid32 getgid getgid32 getegid getegid32 getresgid getresgid32
    setuid setuid32 setreuid setreuid32 setresuid setresuid32 setfsuid setfsuid32
    setgid setgid32 setregid setregid32 setresgid setresgid32 setfsgid setfsgid32
    getgroups getgroups32 setgroups setgroups32 capget capset
    seccomp landlock_create_ruleset landlock_add_rule landlock_restrict_self";

const SIGNALS: &str = "
    kill tkill tgkill pidfd_send_signal pause restart_syscall sigaltstack signalfd signalfd4 sigprocmask sigreturn
    rt_sigaction rt_sigpending rt_sigprocmask rt_sigqueueinfo rt_tgsigqueueinfo rt_sigreturn rt_sigsuspend
    rt_sigtimedwait rt_sigtimedwait_time64";

/// The kernel itself requires `CAP_SYS_TIME` to change anything with `adjtimex`.
const TIME: &str = "
    time gettimeofday clock_gettime clock_gettime64 clock_getres clock_getres_time64
    adjtimex clock_adjtime clock_adjtime64 nanosleep clock_nanosleep clock_nanosleep_time64 alarm getitimer setitimer
    timer_create timer_delete timer_getoverrun timer_gettime timer_gettime64 timer_settime timer_settime64
    timerfd_create timerfd_gettime timerfd_gettime64 timerfd_settime timerfd_settime64";

const COMMUNICATION: &str = "
    socketcall socketpair bind listen accept accept4 connect shutdown getsockname getpeername getsockopt setsockopt
    send sendto sendmsg sendmmsg recv recvfrom recvmsg recvmmsg recvmmsg_time64
    ipc msgget msgctl msgsnd msgrcv semget semctl semop semtimedop semtimedop_time64 shmget shmctl shmat shmdt
    mq_open mq_unlink mq_notify mq_getsetattr mq_timedsend mq_timedsend_time64 mq_timedreceive mq_timedreceive_time64";

/// Additional system calls allowed by each capability.
const BY_CAPABILITY: [(&str, &str); 14] = [
    ("CAP_BPF", "bpf"),
    ("CAP_DAC_READ_SEARCH", "open_by_handle_at"),
    ("CAP_PERFMON", "perf_event_open"),
    (
        "CAP_SYS_ADMIN",
        "clone clone3 setns unshare sethostname setdomainname name_to_handle_at
         mount umount umount2 mount_setattr move_mount open_tree fsopen fsconfig fsmount fspick quotactl quotactl_fd
         bpf perf_event_open fanotify_init lookup_dcookie syslog lsm_get_self_attr lsm_set_self_attr lsm_list_modules",
    ),
    ("CAP_SYS_BOOT", "reboot"),
    ("CAP_SYS_CHROOT", "chroot"),
    ("CAP_SYS_MODULE", "init_module finit_module delete_module"),
    ("CAP_SYS_NICE", "get_mempolicy set_mempolicy set_mempolicy_home_node mbind"),
    ("CAP_SYS_PACCT", "acct"),
    ("CAP_SYS_PTRACE", "kcmp pidfd_getfd process_madvise process_vm_readv process_vm_writev"),
    ("CAP_SYS_RAWIO", "ioperm iopl"),
    ("CAP_SYS_TIME", "stime settimeofday clock_settime clock_settime64"),
    ("CAP_SYS_TTY_CONFIG", "vhangup"),
    ("CAP_SYSLOG", "syslog"),
];

const NAMESPACE_FLAGS: i32 = libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWUTS;

/// `PER_LINUX` and `PER_LINUX32`, each with and without `UNAME26`, and the value that reads the current
/// personality without changing it.
const PERSONALITIES: [u32; 5] = [0, 8, 0x2_0000, 0x2_0008, u32::MAX];

/// Returns the system calls that are allowed with any arguments.
pub(super) fn allowed(capabilities: &[&str]) -> BTreeSet<&'static str> {
    let added = BY_CAPABILITY.iter().filter(|(capability, _)| capabilities.contains(capability));
    [FILES, DESCRIPTORS, MEMORY, PROCESSES, CREDENTIALS, SIGNALS, TIME, COMMUNICATION]
        .into_iter()
        .chain(added.map(|(_, names)| *names))
        .flat_map(str::split_whitespace)
        .collect()
}

/// Returns the rules for a system call that is allowed only with certain arguments. At least one rule must
/// match.
pub(super) fn argument_rules(name: &str) -> Result<Option<Vec<SeccompRule>>, BackendError> {
    // The kernel ignores the upper half of these arguments, so the filter must ignore it too.
    let first =
        |operator, value: u32| SeccompCondition::new(0, SeccompCmpArgLen::Dword, operator, value.into());
    let alternatives = match name {
        "clone" => vec![vec![first(SeccompCmpOp::MaskedEq(NAMESPACE_FLAGS.unsigned_abs().into()), 0)?]],
        "personality" => {
            let rules = PERSONALITIES.map(|value| first(SeccompCmpOp::Eq, value).map(|equal| vec![equal]));
            rules.into_iter().collect::<Result<_, _>>()?
        }
        // Network namespaces isolate neither the hypervisor's sockets nor the kernel's cryptography
        // interface.
        "socket" => vec![vec![
            first(SeccompCmpOp::Ne, libc::AF_VSOCK.unsigned_abs())?,
            first(SeccompCmpOp::Ne, libc::AF_ALG.unsigned_abs())?,
        ]],
        _ => return Ok(None),
    };
    alternatives.into_iter().map(SeccompRule::new).collect::<Result<_, _>>().map(Some)
}
