//! Controls the `LD_PRELOAD` fault injection library in `preload.c`.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

static LIBRARY: LazyLock<Vec<u8>> =
    LazyLock::new(|| super::compile(include_str!("preload.c"), &["-shared", "-fPIC", "-ldl"]));

/// Slots of the control file, in the order that `preload.c` expects.
#[derive(Clone, Copy)]
enum Slot {
    /// Number of sync calls so far.
    Syncs,
    /// The nth sync from now fails; 0 disables the fault.
    SyncFailsIn,
    /// Delay added to each sync.
    SyncTakesMs,
    /// The process is killed halfway through the nth write from now; 0 disables the fault.
    WriteTearsIn,
    /// Delay added to each host name lookup.
    LookupTakesMs,
    /// Wall clock offset in seconds; may be negative.
    ClockAheadS,
}

/// Fault settings of one process, which can be changed while it runs.
#[derive(Debug)]
pub struct Faults {
    control: File,
    file: PathBuf,
    library: PathBuf,
    target_dir: PathBuf,
}

impl Faults {
    /// Creates fault settings that affect files under `target_dir`. The control file and the library are
    /// stored in `dir`.
    ///
    /// # Panics
    ///
    /// Panics if `dir` is not writable.
    #[must_use]
    pub fn new(dir: &Path, name: &str, target_dir: &Path) -> Self {
        let file = dir.join(format!("{name}.faults"));
        let library = dir.join("faults.so");
        if !library.exists() {
            std::fs::write(&library, &*LIBRARY).expect("the file should be writable");
        }
        std::fs::write(&file, [0; size_of::<i64>() * (Slot::ClockAheadS as usize + 1)])
            .expect("the file should be writable");
        let control =
            File::options().read(true).write(true).open(&file).expect("the control file should open");
        Self { control, file, library, target_dir: target_dir.to_owned() }
    }

    /// Returns the environment variables that enable fault injection.
    #[must_use]
    pub fn environment(&self) -> Vec<(&'static str, OsString)> {
        vec![
            ("LD_PRELOAD", self.library.clone().into()),
            ("FAULTS_FILE", self.file.clone().into()),
            ("FAULTS_BELOW", self.target_dir.clone().into()),
        ]
    }

    /// Makes the next sync fail.
    pub fn fail_next_sync(&self) {
        self.set(Slot::SyncFailsIn, 1);
    }

    /// Delays every sync.
    pub fn delay_syncs(&self, delay: Duration) {
        self.set(Slot::SyncTakesMs, i64::try_from(delay.as_millis()).unwrap_or(i64::MAX));
    }

    /// Delays every lookup of a host name.
    pub fn delay_lookups(&self, delay: Duration) {
        self.set(Slot::LookupTakesMs, i64::try_from(delay.as_millis()).unwrap_or(i64::MAX));
    }

    /// Makes the process die in the middle of its next write.
    pub fn tear_next_write(&self) {
        self.set(Slot::WriteTearsIn, 1);
    }

    /// Cancels a pending torn write.
    pub fn cancel_torn_write(&self) {
        self.set(Slot::WriteTearsIn, 0);
    }

    /// Sets the wall clock's offset from real time, in seconds.
    pub fn shift_clock(&self, ahead_s: i64) {
        self.set(Slot::ClockAheadS, ahead_s);
    }

    /// Returns the number of syncs that the process has requested.
    ///
    /// # Panics
    ///
    /// Panics if the control file cannot be read.
    #[must_use]
    pub fn sync_count(&self) -> i64 {
        let mut bytes = [0; size_of::<i64>()];
        self.control
            .read_exact_at(&mut bytes, offset(Slot::Syncs))
            .expect("the control file should be readable");
        i64::from_ne_bytes(bytes)
    }

    fn set(&self, slot: Slot, value: i64) {
        self.control
            .write_all_at(&value.to_ne_bytes(), offset(slot))
            .expect("the control file should be writable");
    }
}

fn offset(slot: Slot) -> u64 {
    (slot as usize * size_of::<i64>()) as u64
}
