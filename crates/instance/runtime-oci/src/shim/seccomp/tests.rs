//! Runs the filters of all ABIs in an interpreter, since a host can execute only its own.

use super::*;

const AND: u16 = 0x54;

fn evaluate(program: &[sock_filter], arch: u32, number: u32, argument: u64) -> u32 {
    let mut accumulator = 0;
    let mut next = 0;
    loop {
        let sock_filter { code, jt, jf, k } = program[next].clone();
        let skip = |holds: bool| usize::from(if holds { jt } else { jf });
        next += 1;
        match (code, k) {
            (LOAD, NUMBER_OFFSET) => accumulator = number,
            (LOAD, ARCH_OFFSET) => accumulator = arch,
            (LOAD, 16) => accumulator = argument as u32,
            (AND, _) => accumulator &= k,
            (JUMP, _) => next += k as usize,
            (JUMP_IF_EQUAL, _) => next += skip(accumulator == k),
            (JUMP_IF_GREATER, _) => next += skip(accumulator > k),
            (JUMP_IF_AT_LEAST, _) => next += skip(accumulator >= k),
            (RETURN, _) => return k,
            _ => panic!("unexpected instruction {code:#x} {k}"),
        }
    }
}

fn number(abi: &Abi, name: &str) -> Option<u32> {
    (0..=profile::NEWEST_SYSCALL).find(|number| (abi.name_of)(*number as usize) == Some(name))
}

#[test]
fn every_abi_gets_the_same_policy() {
    let new_user = u64::from(libc::CLONE_NEWUSER.unsigned_abs());
    let cases = [
        ("read", 0, ALLOW, ALLOW),
        ("keyctl", 0, DENY, DENY),
        ("io_uring_setup", 0, DENY, DENY),
        ("unshare", 0, DENY, ALLOW),
        ("clone3", 0, UNKNOWN, ALLOW),
        ("clone", 17, ALLOW, ALLOW),
        ("clone", new_user | 17, DENY, ALLOW),
        ("personality", 8, ALLOW, ALLOW),
        ("personality", 0x4_0000, DENY, DENY),
        ("socket", 2, ALLOW, ALLOW),
        ("socket", 38, DENY, DENY),
        ("socket", (1 << 32) | 40, DENY, DENY),
    ];
    for abis in [&X86, &ARM] {
        let plain = compile(abis, &[]).unwrap();
        let admin = compile(abis, &["CAP_SYS_ADMIN"]).unwrap();
        for abi in abis {
            for (name, argument, without, with) in cases {
                let action =
                    |program| evaluate(program, abi.audit_arch, number(abi, name).unwrap(), argument);
                assert_eq!(
                    (action(&plain), action(&admin)),
                    (without, with),
                    "{name} on {:#x}",
                    abi.audit_arch
                );
            }
            for unknown in [profile::NEWEST_SYSCALL + 1, 0x4000_0000, 0x4000_0110, u32::MAX] {
                assert_eq!(evaluate(&admin, abi.audit_arch, unknown, 0), UNKNOWN);
            }
            for private in abi.private {
                assert_eq!(evaluate(&plain, abi.audit_arch, *private, 0), ALLOW);
            }
        }
        assert_eq!(evaluate(&plain, 0xc000_00f3, 0, 0), libc::SECCOMP_RET_KILL_PROCESS);
    }
}

#[test]
fn every_allowed_name_is_a_system_call() {
    let allowed = profile::allowed(&barque_host::privileges::CAPABILITIES);
    let is_unknown = |name: &&str| X86.iter().chain(&ARM).all(|abi| number(abi, name).is_none());
    assert_eq!(allowed.into_iter().find(is_unknown), None);
}
