//! Detects kernel pseudo file systems, which expose more to root than to a container.

use std::os::fd::AsFd;

use rustix::fs::fstatfs;
use rustix::io::Errno;

/// File system magic numbers, from the kernel's `magic.h`.
const MAGIC: [u64; 18] = [
    0x9fa0,      // proc
    0x6265_6572, // sysfs
    0x0027_e0eb, // cgroup
    0x6367_7270, // cgroup2
    0x6462_6720, // debugfs
    0x7472_6163, // tracefs
    0x7363_6673, // securityfs
    0x6265_6570, // configfs
    0x6573_5543, // fusectl
    0x4249_4e4d, // binfmt_misc
    0x6165_676c, // pstore
    0xcafe_4a11, // bpf
    0xde5e_81e4, // efivarfs
    0x0000_1cd1, // devpts
    0x1980_0202, // mqueue
    0x6e73_6673, // nsfs
    0xf97c_ff8c, // selinux
    0x4341_5d53, // smack
];

/// Returns whether an open file is on a pseudo file system.
pub(crate) fn is_pseudo_file(file: impl AsFd) -> Result<bool, Errno> {
    Ok(u64::try_from(fstatfs(file)?.f_type).is_ok_and(|magic| MAGIC.contains(&magic)))
}
