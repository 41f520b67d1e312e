//! Drops the privileges that a proxy process does not need.
//!
//! The process that serves traffic has its own directory as the root directory, and writes files there only as an
//! unprivileged user. Entering network namespaces requires `CAP_SYS_ADMIN`, so it leaves that to its [`broker`]. A
//! seccomp filter limits both processes to the system calls that they use: they can run no program, signal or trace no
//! process and mount nothing.

use crate::broker;
use nix::libc;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{self, CapabilitySet, CapabilitySets};
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
};
use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;
use std::{fs, io};
use syscalls::Sysno;

/// The conventional unprivileged user and group.
const UNPRIVILEGED_ID: u32 = 65_534;

/// For ports below 1024, and for the proxy's directory, which stays private to root on the host.
const PROXY_CAPABILITIES: CapabilitySet =
    CapabilitySet::NET_BIND_SERVICE.union(CapabilitySet::DAC_READ_SEARCH);
/// For `setns`, the redirection of Service Connect aliases, the namespaces of containers in `/proc`, and paths below
/// the agent's private directories.
const BROKER_CAPABILITIES: CapabilitySet = CapabilitySet::SYS_ADMIN
    .union(CapabilitySet::NET_ADMIN)
    .union(CapabilitySet::SYS_PTRACE)
    .union(CapabilitySet::DAC_READ_SEARCH);

/// The system calls that are allowed with any arguments. An architecture has only some of them.
const SYSTEM_CALLS: &str = "\
    accept accept4 bind connect getpeername getsockname getsockopt listen recvfrom recvmmsg recvmsg sendmmsg sendmsg \
    sendto setsockopt shutdown socket socketpair splice \
    epoll_create1 epoll_ctl epoll_pwait epoll_pwait2 epoll_wait eventfd2 pipe2 poll ppoll \
    close dup dup3 fdatasync fstat fsync getdents64 lseek lstat mkdir mkdirat newfstatat fstatat open openat \
    pread64 read readlink readlinkat readv rename renameat renameat2 stat statx unlink unlinkat write writev \
    brk madvise membarrier mmap mprotect mremap munmap \
    clone exit exit_group futex getcpu getpid gettid getrandom getrlimit getrusage prlimit64 restart_syscall rseq \
    rt_sigaction rt_sigprocmask rt_sigreturn sched_getaffinity sched_yield set_robust_list sigaltstack sysinfo uname \
    clock_gettime clock_nanosleep gettimeofday nanosleep";

/// Confines this process, which must not have started a thread. `dir` is the directory of its control socket. It becomes
/// the working directory, and afterwards only paths relative to it are valid.
///
/// # Errors
///
/// Returns the first error. The other restrictions still apply.
pub fn confine(dir: &Path) -> io::Result<()> {
    let is_root = geteuid().is_root();
    let directory = std::env::set_current_dir(dir);
    let user = if is_root && directory.is_ok() { change_user(Path::new(".")) } else { Ok(()) };

    // The same failures occur in this process, which reports them.
    let broker = broker::start(|| drop(restrict(BROKER_CAPABILITIES)));

    let root = directory.and_then(|()| if is_root { change_root() } else { Ok(()) });
    root.and(user).and(broker).and(restrict(PROXY_CAPABILITIES))
}

fn change_root() -> io::Result<()> {
    // The change of user has cleared the effective set.
    keep_capabilities(CapabilitySet::all())?;
    std::os::unix::fs::chroot(".").map_err(|error| io::Error::other(format!("chroot: {error}")))
}

fn restrict(capabilities: CapabilitySet) -> io::Result<()> {
    let dropped = keep_capabilities(capabilities);
    let filter = filter_system_calls(capabilities.contains(CapabilitySet::SYS_ADMIN));
    dropped.and(filter.map_err(|error| io::Error::other(format!("seccomp: {error}"))))
}

/// Changes the effective IDs. The real user stays root, so that other unprivileged processes cannot signal this one.
fn change_user(dir: &Path) -> io::Result<()> {
    if !thread::capabilities(None)?.permitted.contains(CapabilitySet::DAC_READ_SEARCH) {
        return Err(io::Error::other("changing the user requires CAP_DAC_READ_SEARCH"));
    }
    let logs = dir.join("access-logs");
    fs::create_dir_all(&logs)?;
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    // The process fetches its predecessor's listeners through that one's socket.
    let sockets = list(dir).filter(|path| path.extension().is_some_and(|extension| extension == "sock"));
    for path in sockets.chain(list(&logs)).chain([logs.clone()]) {
        match std::os::unix::fs::lchown(path, Some(UNPRIVILEGED_ID), Some(UNPRIVILEGED_ID)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    let group = Gid::from_raw(UNPRIVILEGED_ID);
    thread::set_thread_groups(&[])?;
    thread::set_thread_res_gid(group, group, group)?;
    Ok(thread::set_thread_res_uid(Uid::ROOT, Uid::from_raw(UNPRIVILEGED_ID), Uid::ROOT)?)
}

fn keep_capabilities(capabilities: CapabilitySet) -> io::Result<()> {
    let kept = thread::capabilities(None)?.permitted & capabilities;
    let sets = CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() };
    Ok(thread::set_capabilities(None, sets)?)
}

/// Other calls fail with `ENOSYS`, so that the C library falls back as on an older kernel.
fn filter_system_calls(enters_namespaces: bool) -> Result<(), Box<dyn Error>> {
    let known = SYSTEM_CALLS.split_whitespace().filter_map(|name| name.parse::<Sysno>().ok());
    let mut rules: BTreeMap<i64, _> = known.map(|call| (call.id().into(), Vec::new())).collect();
    #[allow(clippy::unnecessary_cast, reason = "the types of the constants depend on the C library")]
    for (call, argument, value) in [
        (Sysno::setns, 1, libc::CLONE_NEWNET as u64),
        (Sysno::ioctl, 1, libc::FIONBIO as u64),
        // `F_SETOWN` would let the kernel signal other processes on behalf of the real user, which is root.
        (Sysno::fcntl, 1, libc::F_DUPFD_CLOEXEC as u64),
        (Sysno::fcntl, 1, libc::F_GETFD as u64),
        (Sysno::fcntl, 1, libc::F_GETFL as u64),
        (Sysno::fcntl, 1, libc::F_GETPIPE_SZ as u64),
        (Sysno::fcntl, 1, libc::F_SETFD as u64),
        (Sysno::fcntl, 1, libc::F_SETFL as u64),
        (Sysno::fcntl, 1, libc::F_SETPIPE_SZ as u64),
        (Sysno::prctl, 0, libc::PR_SET_NAME as u64),
        // For `abort`.
        (Sysno::tgkill, 0, std::process::id().into()),
    ] {
        let condition = SeccompCondition::new(argument, SeccompCmpArgLen::Dword, SeccompCmpOp::Eq, value)?;
        rules.entry(call.id().into()).or_default().push(SeccompRule::new(vec![condition])?);
    }
    if !enters_namespaces {
        rules.remove(&Sysno::setns.id().into());
    }
    let denied = SeccompAction::Errno(libc::ENOSYS.unsigned_abs());
    let filter = SeccompFilter::new(rules, denied, SeccompAction::Allow, std::env::consts::ARCH.try_into()?)?;
    Ok(seccompiler::apply_filter_all_threads(&BpfProgram::try_from(filter)?)?)
}
