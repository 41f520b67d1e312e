//! What a world hears from the operating system: a time and a randomness of its own.
//!
//! The standard library and everybody else ask libc. These functions stand before libc's in any program with this crate in it,
//! and answer threads outside of a world truthfully.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_long, c_uint, c_void};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use barque_buggify::Chance;
use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::rand::GetRandomFlags;
use rustix::time::ClockId;
use tokio::runtime::{Handle, Id};

use crate::snapshots;
use barque_rng::{GAMMA, mix};

/// When each world begins, in seconds since 1970.
const EPOCH_S: i64 = 1_750_000_000;
/// For how long its machines are running by then, in seconds: programs subtract from moments.
const UPTIME_S: i64 = 1_000_000;

static NOW_MS: AtomicU64 = AtomicU64::new(0);
static RANDOM: AtomicU64 = AtomicU64::new(0);
/// What the code does seldom, and in a world often.
static RARE: OnceLock<Arc<Chance>> = OnceLock::new();
static CLOCKS: Mutex<Clocks> = Mutex::new(Clocks { machines: Vec::new(), skews_s: BTreeMap::new() });

/// What the clocks on the walls of machines show.
struct Clocks {
    /// Each machine is a runtime of its own.
    machines: Vec<(Id, u64)>,
    /// How far each is ahead, in seconds.
    skews_s: BTreeMap<u64, i64>,
}

thread_local! {
    static IS_INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// This thread is in the world of this process from now on.
pub(crate) fn enter() {
    IS_INSIDE.set(true);
    rare().enter();
}

/// Whether this thread is in a world.
pub(crate) fn is_inside() -> bool {
    // A thread that ends may ask when its variables are gone.
    IS_INSIDE.try_with(Cell::get).unwrap_or(false)
}

/// All randomness comes from this from now on.
pub(crate) fn seed(seed: u64) {
    RANDOM.store(seed, Ordering::Relaxed);
    // A process has one world.
    RARE.get_or_init(|| Chance::of(seed));
}

/// What the code does seldom, and in this world often.
pub(crate) fn rare() -> &'static Arc<Chance> {
    RARE.get_or_init(|| Chance::of(0))
}

/// It is so late in the world.
pub(crate) fn set_time(since_begin: Duration) {
    NOW_MS.store(u64::try_from(since_begin.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
}

/// How late it is in the world.
pub(crate) fn time() -> Duration {
    Duration::from_millis(NOW_MS.load(Ordering::Relaxed))
}

/// For how long this process has kept processors busy, in the time of the real world.
pub(crate) fn processor_time() -> Duration {
    let worked = rustix::time::clock_gettime(ClockId::ProcessCPUTime);
    Duration::try_from(worked).unwrap_or_default()
}

/// The runtime of the caller is this machine.
pub(crate) fn become_machine(machine: u64) {
    let mut clocks = CLOCKS.lock();
    clocks.machines.retain(|(_, other)| *other != machine);
    clocks.machines.push((Handle::current().id(), machine));
}

/// The machine that the caller runs on.
pub(crate) fn machine() -> Option<u64> {
    let runtime = Handle::try_current().ok()?.id();
    CLOCKS.lock().machines.iter().find(|(id, _)| *id == runtime).map(|(_, machine)| *machine)
}

/// What a clock shows that is right, in milliseconds since 1970.
pub(crate) fn right_clock_ms(now: Duration) -> u64 {
    EPOCH_S.unsigned_abs() * 1000 + u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// How far the clock of a machine is ahead, in seconds.
pub(crate) fn skew_of(machine: u64) -> i64 {
    CLOCKS.lock().skews_s.get(&machine).copied().unwrap_or_default()
}

/// Sets the clock of a machine wrong by this, or right.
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

/// A random number below `end`, from what the programs of the world draw from too.
pub(crate) fn below(end: u64) -> u64 {
    random() % end.max(1)
}

fn random() -> u64 {
    // One thread of the world runs at a time.
    mix(RANDOM.fetch_add(GAMMA, Ordering::Relaxed))
}

/// C's `timespec`.
#[repr(C)]
struct Moment {
    seconds: i64,
    nanoseconds: c_long,
}

#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's: `moment` is valid for writes")]
unsafe extern "C" fn clock_gettime(clock: c_int, moment: *mut Moment) -> c_int {
    let is_of_day = clock == ClockId::Realtime as c_int || clock == ClockId::RealtimeCoarse as c_int;
    let now = if is_inside() {
        let now = time();
        let begin_s = if is_of_day { EPOCH_S + skew_s() } else { UPTIME_S };
        Moment {
            seconds: begin_s + i64::try_from(now.as_secs()).unwrap_or(i64::MAX),
            nanoseconds: now.subsec_nanos().into(),
        }
    } else {
        let clock = if is_of_day { ClockId::Realtime } else { ClockId::Monotonic };
        let now = rustix::time::clock_gettime(clock);
        Moment { seconds: now.tv_sec, nanoseconds: now.tv_nsec }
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
        // The caller goes to /dev/urandom.
        Err(_) => -1,
    }
}

/// The files of a world go with it: nothing has to reach the real disk.
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn fsync(file: c_int) -> c_int {
    if is_inside() {
        snapshots::synced(file);
    }
    0
}

/// See [`fsync`].
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn fdatasync(file: c_int) -> c_int {
    unsafe { fsync(file) }
}

/// See [`fsync`]. The archive asks for this with each write.
#[unsafe(no_mangle)]
#[expect(unsafe_code, reason = "the signature is libc's")]
unsafe extern "C" fn sync_file_range(_file: c_int, _offset: i64, _length: i64, _flags: c_uint) -> c_int {
    0
}

/// The disk of a simulated machine may be full.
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
    let has_room = !is_inside() || snapshots::has_room(file.as_raw_fd());
    match if has_room { rustix::io::write(file, bytes) } else { Err(Errno::NOSPC) } {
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
