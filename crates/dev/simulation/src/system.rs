//! Virtual time and deterministic randomness, provided by overriding libc functions.
//!
//! These overrides take precedence over libc in any binary that links this crate. Threads outside the
//! simulation get the real time and real randomness.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_long, c_uint, c_void};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use barque_buggify::Injector;
use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::rand::GetRandomFlags;
use rustix::time::ClockId;
use tokio::runtime::{Handle, Id};

use crate::snapshots;
use barque_rng::{GAMMA, mix};

/// Start time of every simulation, in seconds since the Unix epoch.
const EPOCH_S: i64 = 1_750_000_000;
/// Initial uptime in seconds, large enough that subtracting from an `Instant` does not underflow.
const UPTIME_S: i64 = 1_000_000;

static NOW_MS: AtomicU64 = AtomicU64::new(0);
static RANDOM: AtomicU64 = AtomicU64::new(0);
/// The buggify source, which makes rare code paths frequent.
static BUGGIFY: OnceLock<Arc<Injector>> = OnceLock::new();
static CLOCKS: Mutex<Clocks> = Mutex::new(Clocks { machines: Vec::new(), skews_s: BTreeMap::new() });

/// The wall clocks of the machines.
struct Clocks {
    /// Maps each tokio runtime to its machine.
    machines: Vec<(Id, u64)>,
    /// Clock skew by machine, in seconds.
    skews_s: BTreeMap<u64, i64>,
}

thread_local! {
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// Marks the current thread as part of the simulation.
pub(crate) fn enter() {
    IS_INSIDE.set(true);
    buggify().enter();
}

/// Returns whether the current thread is part of the simulation.
pub(crate) fn is_inside() -> bool {
    // An exiting thread may call this after its thread-locals are destroyed.
    IS_INSIDE.try_with(Cell::get).unwrap_or(false)
}

/// Seeds all randomness of the simulation.
pub(crate) fn seed(seed: u64) {
    RANDOM.store(seed, Ordering::Relaxed);
    // Each process runs only one simulation.
    BUGGIFY.get_or_init(|| Injector::from_seed(seed));
}

/// Returns the buggify source of this simulation.
pub(crate) fn buggify() -> &'static Arc<Injector> {
    BUGGIFY.get_or_init(|| Injector::from_seed(0))
}

/// Sets the virtual time.
pub(crate) fn set_time(elapsed: Duration) {
    NOW_MS.store(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
}

/// Returns the virtual time.
pub(crate) fn time() -> Duration {
    Duration::from_millis(NOW_MS.load(Ordering::Relaxed))
}

/// Returns the real CPU time of this process.
pub(crate) fn cpu_time() -> Duration {
    let elapsed = rustix::time::clock_gettime(ClockId::ProcessCPUTime);
    Duration::try_from(elapsed).unwrap_or_default()
}

/// Associates the current tokio runtime with `machine`.
pub(crate) fn become_machine(machine: u64) {
    let mut clocks = CLOCKS.lock();
    clocks.machines.retain(|(_, other)| *other != machine);
    clocks.machines.push((Handle::current().id(), machine));
}

/// Returns the machine that the caller runs on.
pub(crate) fn machine() -> Option<u64> {
    let runtime = Handle::try_current().ok()?.id();
    CLOCKS.lock().machines.iter().find(|(id, _)| *id == runtime).map(|(_, machine)| *machine)
}

/// Returns the unskewed wall clock, in milliseconds since the Unix epoch.
pub(crate) fn true_clock_ms(now: Duration) -> u64 {
    EPOCH_S.unsigned_abs() * 1000 + u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// Returns a machine's clock skew in seconds.
pub(crate) fn skew_of(machine: u64) -> i64 {
    CLOCKS.lock().skews_s.get(&machine).copied().unwrap_or_default()
}

/// Sets a machine's clock skew in seconds.
pub(crate) fn set_skew(machine: u64, seconds: i64) {
    CLOCKS.lock().skews_s.insert(machine, seconds);
}

fn skew_s() -> i64 {
    let clocks = CLOCKS.lock();
    if clocks.skews_s.is_empty() {
        return 0;
    }
    let Ok(runtime) = Handle::try_current() else { return 0 };
    let machine = clocks.machines.iter().find(|(id, _)| *id == runtime.id()).map(|(_, machine)| machine);
    machine.and_then(|machine| clocks.skews_s.get(machine)).copied().unwrap_or_default()
}

/// Returns a number below `end` from the RNG that the simulated processes share.
pub(crate) fn below(end: u64) -> u64 {
    random() % end.max(1)
}

fn random() -> u64 {
    // Deterministic because only one simulation thread runs at a time.
    mix(RANDOM.fetch_add(GAMMA, Ordering::Relaxed))
}

/// C's `timespec`.
#[repr(C)]
struct Timespec {
    seconds: i64,
    nanoseconds: c_long,
}

#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's: `moment` is valid for writes")]
unsafe extern "C" fn clock_gettime(clock: c_int, moment: *mut Timespec) -> c_int {
    let is_realtime = clock == ClockId::Realtime as c_int || clock == ClockId::RealtimeCoarse as c_int;
    let now = if is_inside() {
        let now = time();
        let base_s = if is_realtime { EPOCH_S + skew_s() } else { UPTIME_S };
        Timespec {
            seconds: base_s + i64::try_from(now.as_secs()).unwrap_or(i64::MAX),
            nanoseconds: now.subsec_nanos().into(),
        }
    } else {
        let clock = if is_realtime { ClockId::Realtime } else { ClockId::Monotonic };
        let now = rustix::time::clock_gettime(clock);
        Timespec { seconds: now.tv_sec, nanoseconds: now.tv_nsec }
    };
    unsafe { moment.write(now) };
    0
}

#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's: `buffer` is valid for `length` bytes")]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: u32) -> isize {
    if length == 0 {
        return 0;
    }
    let buffer = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length) };
    if is_inside() {
        for chunk in buffer.chunks_mut(8) {
            chunk.copy_from_slice(&random().to_le_bytes()[..chunk.len()]);
        }
        return isize::try_from(length).unwrap_or(isize::MAX);
    }
    match rustix::rand::getrandom(buffer, GetRandomFlags::from_bits_retain(flags)) {
        Ok(count) => isize::try_from(count).unwrap_or(isize::MAX),
        // The caller falls back to /dev/urandom.
        Err(_) => -1,
    }
}

/// Skips the real sync, because simulation files are temporary.
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn fsync(file: c_int) -> c_int {
    if is_inside() {
        snapshots::record_sync(file);
    }
    0
}

/// See [`fsync`].
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn fdatasync(file: c_int) -> c_int {
    unsafe { fsync(file) }
}

/// See [`fsync`]. The archive calls this on every write.
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn sync_file_range(_file: c_int, _offset: i64, _length: i64, _flags: c_uint) -> c_int {
    0
}

/// Fails with `ENOSPC` if the simulated disk is full.
#[unsafe(no_mangle)]
#[expect(
    unsafe_code,
    reason = "the signature is libc's: `bytes` is valid for `length` bytes, and `file` is open"
)]
unsafe extern "C" fn write(file: c_int, bytes: *const c_void, length: usize) -> isize {
    let (file, bytes) = if length == 0 {
        return 0;
    } else {
        unsafe { (BorrowedFd::borrow_raw(file), std::slice::from_raw_parts(bytes.cast::<u8>(), length)) }
    };
    let has_space = !is_inside() || snapshots::has_space(file.as_raw_fd());
    match if has_space { rustix::io::write(file, bytes) } else { Err(Errno::NOSPC) } {
        Ok(count) => isize::try_from(count).unwrap_or(isize::MAX),
        Err(error) => {
            unsafe { *__errno_location() = error.raw_os_error() };
            -1
        }
    }
}

#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" {
    fn __errno_location() -> *mut c_int;
}
