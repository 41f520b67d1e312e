//! Device access control for cgroup v2.
//!
//! cgroup v1 has a device allowlist, which libcontainer writes. cgroup v2 uses a BPF program instead. This
//! module compiles the same rules into one, which the kernel runs whenever a process in the cgroup opens a
//! device or creates a device node.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

use barque_host::cgroup::CgroupLayout;
use nix::libc::{SYS_bpf, c_long, syscall};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use serde::Deserialize;
use serde_json::Value;

use super::error::{ShimError, failed};

/// An entry of `linux.resources.devices` in an OCI configuration.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Rule {
    allow: bool,
    /// `c` or `b`, or `None` to match all devices.
    #[serde(rename = "type")]
    kind: Option<char>,
    /// `None` matches any number.
    major: Option<u32>,
    minor: Option<u32>,
    /// A combination of `r` (read), `w` (write) and `m` (mknod).
    access: String,
}

/// The rules that libcontainer adds for every container on cgroup v1: any node may be created, and these
/// devices may be used. Its list also includes the host's console, which [`deny_host_console`] removes.
const DEFAULT_RULES: [(char, Option<u32>, Option<u32>, &str); 11] = [
    ('c', None, None, "m"),
    ('b', None, None, "m"),
    ('c', Some(1), Some(3), "rwm"),
    ('c', Some(1), Some(5), "rwm"),
    ('c', Some(1), Some(7), "rwm"),
    ('c', Some(1), Some(8), "rwm"),
    ('c', Some(1), Some(9), "rwm"),
    ('c', Some(5), Some(0), "rwm"),
    ('c', Some(5), Some(2), "rwm"),
    ('c', Some(10), Some(200), "rwm"),
    ('c', Some(136), None, "rwm"),
];

/// Returns whether device access can be restricted on this host.
pub(crate) fn is_supported(cgroups: &CgroupLayout) -> bool {
    match cgroups {
        CgroupLayout::V1(_) => true,
        CgroupLayout::V2 => load(&program(&[])).is_ok(),
        CgroupLayout::Unavailable => false,
    }
}

/// Restricts a cgroup to the devices allowed by `linux.resources.devices` in the OCI configuration. If
/// restriction is unsupported ([`is_supported`]), the configuration has no such list and this does nothing.
///
/// # Errors
///
/// Returns an error if the rules are invalid or the program cannot be loaded or attached.
pub(super) fn restrict(group: &Path, devices: &Value) -> Result<(), ShimError> {
    let rules: Option<Vec<Rule>> =
        Deserialize::deserialize(devices).map_err(failed("parse the device rules"))?;
    let Some(rules) = rules else { return Ok(()) };
    if rules.iter().any(|rule| rule.allow && rule.kind.is_none()) {
        return Ok(());
    }
    let defaults = DEFAULT_RULES.into_iter().map(|(kind, major, minor, access)| Rule {
        allow: true,
        kind: Some(kind),
        major,
        minor,
        access: access.to_owned(),
    });
    let allowed: Vec<Rule> = rules.into_iter().filter(|rule| rule.allow).chain(defaults).collect();
    load(&program(&allowed))
        .and_then(|program| attach(&program, &File::open(group)?))
        .map_err(failed("restrict the container's access to devices"))
}

/// Revokes access to the host's console (character device 5:1) from a v1 cgroup, unless `devices` grants it.
/// A container's own `/dev/console` is a pseudo-terminal.
pub(super) fn deny_host_console(group: &Path, devices: &Value) -> Result<(), ShimError> {
    let rules: Vec<Rule> = Deserialize::deserialize(devices).map_err(failed("parse the device rules"))?;
    let is_console = |rule: &Rule| (rule.kind, rule.major, rule.minor) == (Some('c'), Some(5), Some(1));
    if rules.iter().any(|rule| rule.allow && (rule.kind.is_none() || is_console(rule))) {
        return Ok(());
    }
    std::fs::write(group.join("devices.deny"), "c 5:1 rwm")
        .map_err(failed("deny access to the host's console"))
}

/// An encoded BPF instruction (`struct bpf_insn`).
type Instruction = [u8; 8];

/// Register assignments: the return value, the context pointer, and the fields loaded from the context.
const RESULT: u8 = 0;
const CONTEXT: u8 = 1;
const ACCESS: u8 = 2;
const KIND: u8 = 3;
const MAJOR: u8 = 4;
const MINOR: u8 = 5;
const DENIED: u8 = 6;

const LOAD: u8 = 0x61;
const COPY: u8 = 0xbc;
const AND: u8 = 0x54;
const SHIFT_RIGHT: u8 = 0x74;
const JUMP_UNLESS_EQUAL: u8 = 0x55;
const SET: u8 = 0xb7;
const EXIT: u8 = 0x95;

fn instruction(code: u8, to: u8, from: u8, offset: i16, number: i32) -> Instruction {
    let [low, high] = offset.to_ne_bytes();
    let number = number.to_ne_bytes();
    // On the supported little-endian targets, the destination register is the low nibble.
    [code, from << 4 | to, low, high, number[0], number[1], number[2], number[3]]
}

/// Compiles a program that returns 1 if any rule allows the access, and 0 otherwise. Its context
/// (`struct bpf_cgroup_dev_ctx`) holds the access and device type in one word, followed by the major and
/// minor numbers.
fn program(allowed: &[Rule]) -> Vec<Instruction> {
    let mut program = vec![
        instruction(LOAD, ACCESS, CONTEXT, 0, 0),
        instruction(COPY, KIND, ACCESS, 0, 0),
        instruction(AND, KIND, 0, 0, 0xffff),
        instruction(SHIFT_RIGHT, ACCESS, 0, 0, 16),
        instruction(LOAD, MAJOR, CONTEXT, 4, 0),
        instruction(LOAD, MINOR, CONTEXT, 8, 0),
    ];
    let number = |number: u32| i32::try_from(number).unwrap_or(i32::MAX);
    for rule in allowed {
        let denied_bit = |letter: char, bit: i32| if rule.access.contains(letter) { 0 } else { bit };
        program.extend([
            instruction(COPY, DENIED, ACCESS, 0, 0),
            instruction(AND, DENIED, 0, 0, denied_bit('m', 1) | denied_bit('r', 2) | denied_bit('w', 4)),
        ]);
        let kind = rule.kind.map(|kind| (KIND, if kind == 'b' { 1 } else { 2 }));
        let major = rule.major.map(|major| (MAJOR, number(major)));
        let minor = rule.minor.map(|minor| (MINOR, number(minor)));
        let conditions: Vec<(u8, i32)> =
            [Some((DENIED, 0)), kind, major, minor].into_iter().flatten().collect();
        // A failed condition jumps to the next rule, skipping the remaining conditions and this rule's
        // return.
        let to_next = (2..).take(conditions.len()).collect::<Vec<i16>>().into_iter().rev();
        program.extend(conditions.iter().zip(to_next).map(|((register, expected), offset)| {
            instruction(JUMP_UNLESS_EQUAL, *register, 0, offset, *expected)
        }));
        program.extend([instruction(SET, RESULT, 0, 0, 1), instruction(EXIT, 0, 0, 0, 0)]);
    }
    program.extend([instruction(SET, RESULT, 0, 0, 0), instruction(EXIT, 0, 0, 0, 0)]);
    program
}

/// Commands of `bpf(2)` and the constants for their attributes (`union bpf_attr`).
const LOAD_PROGRAM: c_long = 5;
const ATTACH_PROGRAM: c_long = 8;
const PROGRAM_TYPE_CGROUP_DEVICE: u32 = 15;
const ATTACH_TYPE_CGROUP_DEVICE: u32 = 6;
/// `BPF_F_ALLOW_MULTI`: ancestors and descendants may attach their own programs, and all of them must allow
/// an access.
const ALLOW_MULTI: u32 = 2;

#[repr(C)]
struct LoadAttributes {
    kind: u32,
    instructions_count: u32,
    instructions: u64,
    license: u64,
    /// Unused fields: log level, log size, log buffer, kernel version and flags.
    unused: [u32; 6],
}

#[repr(C)]
struct AttachAttributes {
    group: i32,
    program: i32,
    attach_type: u32,
    flags: u32,
}

/// Loads a program into the kernel, which keeps it while it is open or attached to a cgroup.
fn load(program: &[Instruction]) -> io::Result<OwnedFd> {
    let attributes = LoadAttributes {
        kind: PROGRAM_TYPE_CGROUP_DEVICE,
        instructions_count: u32::try_from(program.len()).unwrap_or(u32::MAX),
        instructions: program.as_ptr().addr() as u64,
        license: c"Apache-2.0".as_ptr().addr() as u64,
        unused: [0; 6],
    };
    let loaded = match bpf(LOAD_PROGRAM, &attributes) {
        // Before Linux 5.11, BPF programs count against the locked memory limit, which may be low.
        Err(err) if err.kind() == io::ErrorKind::PermissionDenied => {
            let (soft, hard) = getrlimit(Resource::RLIMIT_MEMLOCK)?;
            setrlimit(Resource::RLIMIT_MEMLOCK, RLIM_INFINITY, RLIM_INFINITY).map_err(|_| err)?;
            let loaded = bpf(LOAD_PROGRAM, &attributes);
            // Restore the limit, because containers inherit it.
            setrlimit(Resource::RLIMIT_MEMLOCK, soft, hard)?;
            loaded
        }
        loaded => loaded,
    };
    loaded.map(into_owned_fd)
}

#[expect(unsafe_code, reason = "the kernel returns a new descriptor as an integer")]
fn into_owned_fd(descriptor: i32) -> OwnedFd {
    // SAFETY: the descriptor is open and has no other owner.
    unsafe { OwnedFd::from_raw_fd(descriptor) }
}

fn attach(program: &OwnedFd, group: &File) -> io::Result<()> {
    let group = group.as_raw_fd();
    let program = program.as_raw_fd();
    bpf(
        ATTACH_PROGRAM,
        &AttachAttributes { group, program, attach_type: ATTACH_TYPE_CGROUP_DEVICE, flags: ALLOW_MULTI },
    )
    .map(drop)
}

#[expect(unsafe_code, reason = "no crate provides this call without needing its own C toolchain")]
fn bpf<T>(command: c_long, attributes: &T) -> io::Result<i32> {
    // SAFETY: the kernel only reads `size_of::<T>()` bytes of the attributes and the memory that they point
    // to, and does so before it returns.
    let result = unsafe { syscall(SYS_bpf, command, std::ptr::from_ref(attributes), size_of::<T>()) };
    if result < 0 { Err(io::Error::last_os_error()) } else { i32::try_from(result).map_err(io::Error::other) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Interprets the program and returns its result.
    fn evaluate(program: &[Instruction], access: u32, kind: u32, major: u32, minor: u32) -> i64 {
        let context = [access << 16 | kind, major, minor].map(i64::from);
        let mut registers = [0_i64; 8];
        let mut counter = 0;
        loop {
            let [code, register_pair, low, high, number @ ..] = program[counter];
            let to = usize::from(register_pair & 15);
            let from = usize::from(register_pair >> 4);
            let offset = i16::from_ne_bytes([low, high]);
            let number = i64::from(i32::from_ne_bytes(number));
            counter += 1;
            match code {
                LOAD => registers[to] = context[usize::try_from(offset).unwrap() / 4],
                COPY => registers[to] = registers[from],
                AND => registers[to] &= number,
                SHIFT_RIGHT => registers[to] >>= number,
                JUMP_UNLESS_EQUAL if registers[to] != number => counter += usize::try_from(offset).unwrap(),
                JUMP_UNLESS_EQUAL => {}
                SET => registers[to] = number,
                EXIT => return registers[usize::from(RESULT)],
                other => panic!("{other:#x}"),
            }
        }
    }

    #[test]
    fn missing_device_list_needs_no_filter() {
        restrict(Path::new("/nowhere"), &Value::Null).unwrap();
        restrict(Path::new("/nowhere"), &json!([{ "allow": false, "access": "rwm" }])).unwrap_err();
    }

    #[test]
    fn allows_only_access_matched_by_a_rule() {
        let rules = json!([
            { "allow": true, "type": "c", "major": 10, "minor": 229, "access": "r" },
            { "allow": true, "type": "b", "major": 8, "access": "rw" },
            { "allow": true, "type": "c", "access": "m" },
        ]);
        let rules: Vec<Rule> = serde_json::from_value(rules).unwrap();
        let program = program(&rules);
        let mknod = 1;
        let read = 2;
        let write = 4;
        let block = 1;
        let character = 2;
        for (access, kind, major, minor, expected) in [
            (read, character, 10, 229, 1),
            (write, character, 10, 229, 0),
            (read | write, character, 10, 229, 0),
            (read, character, 10, 230, 0),
            (read, block, 10, 229, 0),
            (read | write, block, 8, 17, 1),
            (mknod, block, 8, 17, 0),
            (mknod, character, 1, 1, 1),
            (0, block, 7, 7, 0),
        ] {
            let actual = evaluate(&program, access, kind, major, minor);
            assert_eq!(actual, expected, "{access} {kind} {major}:{minor}");
        }
    }
}
