//! The seccomp filter of unprivileged containers.
//!
//! It allows the system calls in [`profile`] and fails other known ones with `EPERM`. Unknown ones fail with
//! `ENOSYS`, as on an older kernel, so that C libraries fall back. So does `clone3`, whose flags are in
//! memory that a filter cannot read.
//!
//! seccompiler compiles the rules that depend on arguments. It supports one ABI and one error number per
//! filter, so this module puts a dispatch on the ABI and on ranges of system call numbers in front of its
//! output.

mod profile;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use nix::errno::Errno;
use nix::libc;
use seccompiler::{BackendError, BpfProgram, SeccompAction, SeccompFilter, TargetArch, sock_filter};

use super::error::{ShimError, failed};

/// A calling convention for system calls.
struct Abi {
    /// `AUDIT_ARCH_*` in `linux/audit.h`.
    audit_arch: u32,
    name_of: fn(usize) -> Option<&'static str>,
    /// Allowed architecture-private system calls, which are numbered outside the regular table.
    private: &'static [u32],
}

/// x86-64 and i386. x32 shares the first one's `audit_arch` and sets bit 30 of the number, so all its calls
/// are unknown.
const X86: [Abi; 2] = [
    Abi { audit_arch: 0xc000_003e, name_of: |n| Some(syscalls::x86_64::Sysno::new(n)?.name()), private: &[] },
    Abi { audit_arch: 0x4000_0003, name_of: |n| Some(syscalls::x86::Sysno::new(n)?.name()), private: &[] },
];

/// AArch64 and 32-bit ARM, whose private calls are `breakpoint`, `cacheflush` and `set_tls`.
const ARM: [Abi; 2] = [
    Abi {
        audit_arch: 0xc000_00b7,
        name_of: |n| Some(syscalls::aarch64::Sysno::new(n)?.name()),
        private: &[],
    },
    Abi {
        audit_arch: 0x4000_0028,
        name_of: |n| Some(syscalls::arm::Sysno::new(n)?.name()),
        private: &[0xf_0001, 0xf_0002, 0xf_0005],
    },
];

const LOAD: u16 = 0x20;
const JUMP: u16 = 0x05;
const JUMP_IF_EQUAL: u16 = 0x15;
const JUMP_IF_GREATER: u16 = 0x25;
const JUMP_IF_AT_LEAST: u16 = 0x35;
const RETURN: u16 = 0x06;

/// Offsets in `struct seccomp_data`.
const NUMBER_OFFSET: u32 = 0;
const ARCH_OFFSET: u32 = 4;

/// Instructions with which seccompiler kills processes of any other ABI than its target.
const ARCH_CHECK_LENGTH: usize = 3;

const ALLOW: u32 = libc::SECCOMP_RET_ALLOW;
const DENY: u32 = libc::SECCOMP_RET_ERRNO | libc::EPERM.unsigned_abs();
const UNKNOWN: u32 = libc::SECCOMP_RET_ERRNO | libc::ENOSYS.unsigned_abs();

/// A compiled filter.
#[derive(Debug)]
pub(super) struct Filter(BpfProgram);

impl Filter {
    /// Compiles the filter for a container with the given capabilities, named like `CAP_SYS_ADMIN`.
    pub(super) fn new(capabilities: &[&str]) -> Result<Self, ShimError> {
        let abis = if cfg!(target_arch = "aarch64") { &ARM } else { &X86 };
        compile(abis, capabilities).map(Self).map_err(failed("compile the seccomp filter"))
    }

    /// Applies the filter to this thread and its descendants. Requires `CAP_SYS_ADMIN`: unlike seccompiler's
    /// `apply_filter`, it does not set `no_new_privs`, which would disable setuid programs and file
    /// capabilities.
    #[expect(unsafe_code, reason = "no crate wraps seccomp(2) without setting no_new_privs")]
    pub(super) fn install(&self) -> io::Result<()> {
        let len = u16::try_from(self.0.len()).map_err(io::Error::other)?;
        let program = libc::sock_fprog { len, filter: self.0.as_ptr().cast_mut().cast() };
        // Before Linux 5.16, a filter without this flag also turns on slow speculation mitigations.
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        // SAFETY: both `sock_filter` types have the kernel's layout, and the kernel only reads the `len`
        // instructions.
        let result = unsafe {
            libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &raw const program)
        };
        Errno::result(result)?;
        Ok(())
    }
}

fn compile(abis: &[Abi], capabilities: &[&str]) -> Result<BpfProgram, BackendError> {
    let allowed = profile::allowed(capabilities);
    let mut program = vec![statement(LOAD, ARCH_OFFSET)];
    for abi in abis {
        let section = section(abi, &allowed)?;
        let length = u32::try_from(section.len()).map_err(|_| BackendError::FilterTooLarge(section.len()))?;
        program.extend([branch(JUMP_IF_EQUAL, abi.audit_arch, 1, 0), statement(JUMP, length)]);
        program.extend(section);
    }
    program.push(statement(RETURN, libc::SECCOMP_RET_KILL_PROCESS));
    Ok(program)
}

/// Returns the instructions for one ABI. Every path through them returns.
fn section(abi: &Abi, allowed: &BTreeSet<&str>) -> Result<BpfProgram, BackendError> {
    // Inclusive ranges of numbers with their action; the first match applies.
    let mut ranges: Vec<(u32, u32, u32)> =
        abi.private.iter().map(|number| (*number, *number, ALLOW)).collect();
    let mut conditional = BTreeMap::new();
    for number in 0..=profile::NEWEST_SYSCALL {
        let action = match (abi.name_of)(number as usize) {
            Some(name) if allowed.contains(name) => ALLOW,
            None | Some("clone3") => UNKNOWN,
            Some(name) => {
                conditional.extend(profile::argument_rules(name)?.map(|rules| (i64::from(number), rules)));
                continue;
            }
        };
        match ranges.last_mut() {
            Some((_, last, previous)) if *last + 1 == number && *previous == action => *last = number,
            _ => ranges.push((number, number, action)),
        }
    }
    ranges.push((profile::NEWEST_SYSCALL + 1, u32::MAX, UNKNOWN));
    let mut section = vec![statement(LOAD, NUMBER_OFFSET)];
    for (first, last, action) in ranges {
        let test = [branch(JUMP_IF_AT_LEAST, first, 0, 2), branch(JUMP_IF_GREATER, last, 1, 0)];
        section.extend(test.into_iter().chain([statement(RETURN, action)]));
    }
    // The target only affects the architecture check: all four ABIs are little-endian.
    let denied = SeccompAction::Errno(DENY & libc::SECCOMP_RET_DATA);
    let rest = SeccompFilter::new(conditional, denied, SeccompAction::Allow, TargetArch::x86_64)?;
    section.extend(BpfProgram::try_from(rest)?.into_iter().skip(ARCH_CHECK_LENGTH));
    Ok(section)
}

fn statement(code: u16, k: u32) -> sock_filter {
    branch(code, k, 0, 0)
}

/// Skips `jt` instructions if the comparison with `k` holds, and `jf` otherwise.
fn branch(code: u16, k: u32, jt: u8, jf: u8) -> sock_filter {
    sock_filter { code, jt, jf, k }
}
