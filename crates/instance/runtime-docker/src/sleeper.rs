//! A program for images that need one and no more: it sleeps, and reaps what ends beside it.
//!
//! It is there for containers that only hold what others share. It may need nothing else of its image, and a machine with an Engine may
//! have no compiler and no way to a registry. So it is made here, instruction by instruction: it lets the kernel reap its children (`rt_sigaction`) and waits for ever.

/// Where it is in memory. Any place does.
const ADDRESS: u64 = 0x40_0000;
/// Headers of the file, and of its only part.
const HEADERS_BYTES: u64 = 64 + 56;
/// To run, and to read.
const ACCESS: u32 = 5;

/// Instructions, with the number by which files name their processor. After them comes [`IGNORE`].
struct Code {
    machine: u16,
    instructions: &'static [u8],
}

/// `struct sigaction` of the kernel that ignores a signal: the first of its four numbers is `SIG_IGN`.
const IGNORE: [u8; 32] = {
    let mut bytes = [0; 32];
    bytes[0] = 1;
    bytes
};

const CODE: Option<Code> = if cfg!(target_arch = "x86_64") {
    Some(X86_64)
} else if cfg!(target_arch = "aarch64") {
    Some(AARCH64)
} else {
    None
};

const X86_64: Code = Code {
    machine: 62,
    instructions: &[
        0xb8, 13, 0, 0, 0, // mov eax, rt_sigaction
        0xbf, 17, 0, 0, 0, // mov edi, SIGCHLD
        0x48, 0x8d, 0x35, 19, 0, 0, 0, // lea rsi, [rip + 19]: what follows the last instruction
        0x31, 0xd2, // xor edx, edx
        0x41, 0xba, 8, 0, 0, 0, // mov r10d, 8
        0x0f, 0x05, // syscall
        0xb8, 34, 0, 0, 0, // mov eax, pause
        0x0f, 0x05, // syscall
        0xeb, 0xf7, // jmp back to the one before the last two
    ],
};

const AARCH64: Code = Code {
    machine: 183,
    instructions: &[
        0xc8, 0x10, 0x80, 0xd2, // mov x8, rt_sigaction
        0x20, 0x02, 0x80, 0xd2, // mov x0, SIGCHLD
        0x81, 0x01, 0x00, 0x10, // adr x1, 48 bytes on: what follows the last instruction
        0x02, 0x00, 0x80, 0xd2, // mov x2, 0
        0x03, 0x01, 0x80, 0xd2, // mov x3, 8
        0x01, 0x00, 0x00, 0xd4, // svc 0
        0x00, 0x00, 0x80, 0xd2, // mov x0, 0
        0x01, 0x00, 0x80, 0xd2, // mov x1, 0
        0x02, 0x00, 0x80, 0xd2, // mov x2, 0
        0x03, 0x00, 0x80, 0xd2, // mov x3, 0
        0x04, 0x00, 0x80, 0xd2, // mov x4, 0
        0x28, 0x09, 0x80, 0xd2, // mov x8, ppoll
        0x01, 0x00, 0x00, 0xd4, // svc 0
        0xf9, 0xff, 0xff, 0x17, // b back to the first after rt_sigaction
    ],
};

/// Its name in the image.
pub const PATH: &str = "/sleeper";

/// The program's file; `None` if there is none for this processor.
#[must_use]
pub fn program() -> Option<Vec<u8>> {
    CODE.as_ref().map(file)
}

/// The file: an ELF header, one part that holds all of it, the instructions.
fn file(code: &Code) -> Vec<u8> {
    let size = HEADERS_BYTES + (code.instructions.len() + IGNORE.len()) as u64;
    // 64 bits, low end first, version 1, for any Unix.
    let mut file = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec();
    let mut put = |number: u64, bytes: usize| file.extend(&number.to_le_bytes()[..bytes]);
    // A program; its processor; version 1; where it begins; where its parts are described, and no sections; no flags.
    for (number, bytes) in
        [(2, 2), (code.machine.into(), 2), (1, 4), (ADDRESS + HEADERS_BYTES, 8), (64, 8), (0, 8), (0, 4)]
    {
        put(number, bytes);
    }
    // Sizes of this header and of that of a part, of which there is one; no sections.
    for number in [64, 56, 1, 0, 0, 0] {
        put(number, 2);
    }
    // To be loaded; access; from the beginning of the file to there, as long as it is; pages of up to 64 KiB.
    for (number, bytes) in
        [(1, 4), (ACCESS.into(), 4), (0, 8), (ADDRESS, 8), (ADDRESS, 8), (size, 8), (size, 8), (0x1_0000, 8)]
    {
        put(number, bytes);
    }
    file.extend(code.instructions);
    file.extend(IGNORE);
    file
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::process::{Child, Command};
    use std::time::{Duration, Instant};

    /// What a process does, and whether it ignores the ends of its children: signal 17.
    fn state(child: &Child) -> (String, bool) {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let of =
            |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim().to_owned();
        let ignored = u64::from_str_radix(&of("SigIgn:"), 16).unwrap();
        (of("State:"), ignored & 1 << 16 != 0)
    }

    #[test]
    fn it_sleeps_and_lets_the_kernel_reap() {
        let Some(program) = program() else {
            println!("skipped: no program for this processor");
            return;
        };
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("sleeper");
        std::fs::write(&path, program).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        let mut child = Command::new(&path).spawn().unwrap();
        let patience = Instant::now() + Duration::from_secs(10);
        let asleep = ("S (sleeping)".to_owned(), true);
        // polls: the program says nothing when it has got there.
        while state(&child) != asleep && Instant::now() < patience {
            std::thread::yield_now();
        }
        let found = state(&child);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(found, asleep);
    }
}
