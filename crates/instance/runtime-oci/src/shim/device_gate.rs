//! Which devices a container may open, where control groups are of version 2.
//!
//! Version 1 keeps a list of them, which libcontainer writes. Version 2 asks a program instead: one is made here of the same rules, and
//! the kernel runs it whenever a process of the container's group opens a device or makes a node for one.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::path::Path;

use barque_host::cgroup::Setup;
use nix::libc::{SYS_bpf, c_long, syscall};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use serde::Deserialize;
use serde_json::Value;

use super::error::{ShimError, failed};

/// A line of `linux.resources.devices` in an OCI configuration.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Rule {
    allow: bool,
    /// `c` or `b`; without it the rule is about all devices.
    #[serde(rename = "type")]
    kind: Option<char>,
    /// Without it, any.
    major: Option<u32>,
    minor: Option<u32>,
    /// Some of `r`, `w` and `m` (make a node for it).
    access: String,
}

/// What libcontainer allows every container under version 1, beside the configuration: all nodes may be made, and these devices used.
/// Its list also has the host's console, which [`deny_host_console`] removes.
const USUAL: [(char, Option<u32>, Option<u32>, &str); 11] = [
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

/// Whether devices can be kept from containers here.
pub(crate) fn is_possible(setup: &Setup) -> bool {
    match setup {
        Setup::V1(_) => true,
        Setup::V2 => load(&program(&[])).is_ok(),
        Setup::Absent => false,
    }
}

/// Lets the processes of a group have the devices that `linux.resources.devices` of their OCI configuration allows, and no others.
/// Where nobody can ([`is_possible`]) the configuration has no such list.
///
/// # Errors
/// In words.
pub(super) fn guard(group: &Path, devices: &Value) -> Result<(), ShimError> {
    let rules: Option<Vec<Rule>> =
        Deserialize::deserialize(devices).map_err(failed("parse the device rules"))?;
    let Some(rules) = rules else { return Ok(()) };
    if rules.iter().any(|rule| rule.allow && rule.kind.is_none()) {
        return Ok(());
    }
    let usual = USUAL.into_iter().map(|(kind, major, minor, access)| Rule {
        allow: true,
        kind: Some(kind),
        major,
        minor,
        access: access.to_owned(),
    });
    let allowed: Vec<Rule> = rules.into_iter().filter(|rule| rule.allow).chain(usual).collect();
    load(&program(&allowed))
        .and_then(|program| attach(&program, &File::open(group)?))
        .map_err(failed("restrict the container's access to devices"))
}

/// Revokes access to the host's console (character device 5:1) from a version 1 cgroup, unless `devices` grants it.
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

/// An instruction of the kernel's machine for such programs, as it lies in memory (`struct bpf_insn`).
type Instruction = [u8; 8];

/// Registers: what the program answers, where it finds the question, and what it takes from there.
const ANSWER: u8 = 0;
const QUESTION: u8 = 1;
const ACCESS: u8 = 2;
const KIND: u8 = 3;
const MAJOR: u8 = 4;
const MINOR: u8 = 5;
const REFUSED: u8 = 6;

const LOAD: u8 = 0x61;
const COPY: u8 = 0xbc;
const AND: u8 = 0x54;
const SHIFT_RIGHT: u8 = 0x74;
const JUMP_UNLESS_EQUAL: u8 = 0x55;
const SET: u8 = 0xb7;
const EXIT: u8 = 0x95;

fn instruction(code: u8, to: u8, from: u8, offset: i16, number: i32) -> Instruction {
    let ([low, high], number) = (offset.to_ne_bytes(), number.to_ne_bytes());
    // The processors that we are built for put the lower half of this byte first.
    [code, from << 4 | to, low, high, number[0], number[1], number[2], number[3]]
}

/// Answers 1 to what one of the rules allows, else 0. The question has the access that is wanted and the kind of device in one number,
/// then the device's own two (`struct bpf_cgroup_dev_ctx`).
fn program(allowed: &[Rule]) -> Vec<Instruction> {
    let mut program = vec![
        instruction(LOAD, ACCESS, QUESTION, 0, 0),
        instruction(COPY, KIND, ACCESS, 0, 0),
        instruction(AND, KIND, 0, 0, 0xffff),
        instruction(SHIFT_RIGHT, ACCESS, 0, 0, 16),
        instruction(LOAD, MAJOR, QUESTION, 4, 0),
        instruction(LOAD, MINOR, QUESTION, 8, 0),
    ];
    let number = |number: u32| i32::try_from(number).unwrap_or(i32::MAX);
    for rule in allowed {
        let given = |letter: char, bit: i32| if rule.access.contains(letter) { 0 } else { bit };
        program.extend([
            instruction(COPY, REFUSED, ACCESS, 0, 0),
            instruction(AND, REFUSED, 0, 0, given('m', 1) | given('r', 2) | given('w', 4)),
        ]);
        let kind = rule.kind.map(|kind| (KIND, if kind == 'b' { 1 } else { 2 }));
        let major = rule.major.map(|major| (MAJOR, number(major)));
        let minor = rule.minor.map(|minor| (MINOR, number(minor)));
        let conditions: Vec<(u8, i32)> =
            [Some((REFUSED, 0)), kind, major, minor].into_iter().flatten().collect();
        // One that does not hold leads to the next rule, over the others and over this one's answer.
        let to_next = (2..).take(conditions.len()).collect::<Vec<i16>>().into_iter().rev();
        program.extend(conditions.iter().zip(to_next).map(|((register, expected), further)| {
            instruction(JUMP_UNLESS_EQUAL, *register, 0, further, *expected)
        }));
        program.extend([instruction(SET, ANSWER, 0, 0, 1), instruction(EXIT, 0, 0, 0, 0)]);
    }
    program.extend([instruction(SET, ANSWER, 0, 0, 0), instruction(EXIT, 0, 0, 0, 0)]);
    program
}

/// Commands of `bpf(2)`, with what they are told (`union bpf_attr`).
const LOAD_PROGRAM: c_long = 5;
const ATTACH_PROGRAM: c_long = 8;
const OF_DEVICES: u32 = 15;
const BEFORE_DEVICES: u32 = 6;
/// Whoever is above or below in the hierarchy may have programs of his own: all have to agree.
const BESIDE_OTHERS: u32 = 2;

#[repr(C)]
struct ToLoad {
    kind: u32,
    instructions_count: u32,
    instructions: u64,
    license: u64,
    /// Level and size of a log, where it goes, a version, flags.
    nothing: [u32; 6],
}

#[repr(C)]
struct ToAttach {
    group: i32,
    program: i32,
    place: u32,
    flags: u32,
}

/// Gives a program to the kernel, which keeps it as long as somebody has it open or it stands before a group.
fn load(program: &[Instruction]) -> io::Result<OwnedFd> {
    let told = ToLoad {
        kind: OF_DEVICES,
        instructions_count: u32::try_from(program.len()).unwrap_or(u32::MAX),
        instructions: program.as_ptr().addr() as u64,
        license: c"Apache-2.0".as_ptr().addr() as u64,
        nothing: [0; 6],
    };
    let loaded = match bpf(LOAD_PROGRAM, &told) {
        // Before Linux 5.11 it counts as locked memory, of which there may be little.
        Err(err) if err.kind() == io::ErrorKind::PermissionDenied => {
            let (soft, hard) = getrlimit(Resource::RLIMIT_MEMLOCK)?;
            setrlimit(Resource::RLIMIT_MEMLOCK, RLIM_INFINITY, RLIM_INFINITY).map_err(|_| err)?;
            let loaded = bpf(LOAD_PROGRAM, &told);
            // Containers begin with what holds here.
            setrlimit(Resource::RLIMIT_MEMLOCK, soft, hard)?;
            loaded
        }
        loaded => loaded,
    };
    loaded.map(own)
}

#[expect(unsafe_code, reason = "the kernel gives a new descriptor as a number")]
fn own(descriptor: i32) -> OwnedFd {
    // SAFETY: it is open, and nobody else has it.
    unsafe { OwnedFd::from_raw_fd(descriptor) }
}

fn attach(program: &OwnedFd, group: &File) -> io::Result<()> {
    let (group, program) = (group.as_raw_fd(), program.as_raw_fd());
    bpf(ATTACH_PROGRAM, &ToAttach { group, program, place: BEFORE_DEVICES, flags: BESIDE_OTHERS }).map(drop)
}

#[expect(unsafe_code, reason = "no library without a C toolchain of its own has this call")]
fn bpf<T>(command: c_long, told: &T) -> io::Result<i32> {
    // SAFETY: the kernel reads so many bytes of it, and what its addresses lead to, before it returns, and writes nothing.
    let answer = unsafe { syscall(SYS_bpf, command, std::ptr::from_ref(told), size_of::<T>()) };
    if answer < 0 { Err(io::Error::last_os_error()) } else { i32::try_from(answer).map_err(io::Error::other) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// What the program answers, by the rules of the kernel's machine.
    fn answer(program: &[Instruction], access: u32, kind: u32, major: u32, minor: u32) -> i64 {
        let question = [access << 16 | kind, major, minor].map(i64::from);
        let (mut registers, mut at) = ([0_i64; 8], 0);
        loop {
            let [code, both, low, high, number @ ..] = program[at];
            let (to, from) = (usize::from(both & 15), usize::from(both >> 4));
            let (offset, number) = (i16::from_ne_bytes([low, high]), i64::from(i32::from_ne_bytes(number)));
            at += 1;
            match code {
                LOAD => registers[to] = question[usize::try_from(offset).unwrap() / 4],
                COPY => registers[to] = registers[from],
                AND => registers[to] &= number,
                SHIFT_RIGHT => registers[to] >>= number,
                JUMP_UNLESS_EQUAL if registers[to] != number => at += usize::try_from(offset).unwrap(),
                JUMP_UNLESS_EQUAL => {}
                SET => registers[to] = number,
                EXIT => return registers[usize::from(ANSWER)],
                other => panic!("{other:#x}"),
            }
        }
    }

    #[test]
    fn a_container_without_a_list_of_devices_needs_no_gate() {
        guard(Path::new("/nowhere"), &Value::Null).unwrap();
        guard(Path::new("/nowhere"), &json!([{ "allow": false, "access": "rwm" }])).unwrap_err();
    }

    #[test]
    fn what_one_rule_allows_is_allowed_and_nothing_else() {
        let rules = json!([
            { "allow": true, "type": "c", "major": 10, "minor": 229, "access": "r" },
            { "allow": true, "type": "b", "major": 8, "access": "rw" },
            { "allow": true, "type": "c", "access": "m" },
        ]);
        let rules: Vec<Rule> = serde_json::from_value(rules).unwrap();
        let program = program(&rules);
        let (make, read, write, block, character) = (1, 2, 4, 1, 2);
        for (access, kind, major, minor, expected) in [
            (read, character, 10, 229, 1),
            (write, character, 10, 229, 0),
            (read | write, character, 10, 229, 0),
            (read, character, 10, 230, 0),
            (read, block, 10, 229, 0),
            (read | write, block, 8, 17, 1),
            (make, block, 8, 17, 0),
            (make, character, 1, 1, 1),
            (0, block, 7, 7, 0),
        ] {
            let found = answer(&program, access, kind, major, minor);
            assert_eq!(found, expected, "{access} {kind} {major}:{minor}");
        }
    }
}
