/* An LD_PRELOAD library that injects disk, DNS and clock faults into one process.
 *
 * FAULTS_FILE holds the values of the enum below, which a test changes while the process runs. Disk faults affect only
 * files under the directory FAULTS_BELOW.
 *
 * The library intercepts libc calls, which covers raft-engine (fdatasync, pwrite), sled and Rust's std. It does not
 * affect rustix's direct system calls (statvfs and fallocate for the reserve file), writes through a mapping (Barque
 * has none) or file timestamps. disk.rs simulates full disks and power loss. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum {
    SYNCS,          /* output: the number of sync calls so far */
    SYNC_FAILS_IN,  /* the nth sync from now fails; 0 disables the fault */
    SYNC_TAKES_MS,  /* added to each sync */
    WRITE_TEARS_IN, /* the process is killed halfway through the nth write from now; 0 disables the fault */
    LOOKUP_TAKES_MS, /* added to each lookup of a host name */
    CLOCK_AHEAD_S,  /* wall clock offset; may be negative */
    SETTING_COUNT
};

static int64_t *settings;
static const char *fault_dir;

__attribute__((constructor)) static void init(void) {
    const char *file = getenv("FAULTS_FILE");
    int fd = file ? open(file, O_RDWR | O_CLOEXEC) : -1;
    if (fd < 0) return;
    void *mapped = mmap(NULL, SETTING_COUNT * sizeof *settings, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    fault_dir = getenv("FAULTS_BELOW");
    if (mapped != MAP_FAILED && fault_dir) settings = mapped;
}

static int64_t setting(int index) { return settings ? __atomic_load_n(&settings[index], __ATOMIC_SEQ_CST) : 0; }

static int is_in_fault_dir(int fd) {
    char link[64], path[4096];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link, path, sizeof path);
    size_t prefix_length = strlen(fault_dir);
    return length > (ssize_t)prefix_length && !memcmp(path, fault_dir, prefix_length) && path[prefix_length] == '/';
}

/* Decrements a countdown and returns whether it just reached zero. */
static int countdown_expires(int index) {
    return setting(index) > 0 && __atomic_sub_fetch(&settings[index], 1, __ATOMIC_SEQ_CST) == 0;
}

static int sync_with_faults(long call, int fd) {
    if (!settings || !is_in_fault_dir(fd)) return syscall(call, fd);
    __atomic_add_fetch(&settings[SYNCS], 1, __ATOMIC_SEQ_CST);
    usleep(setting(SYNC_TAKES_MS) * 1000);
    if (countdown_expires(SYNC_FAILS_IN)) {
        errno = EIO;
        return -1;
    }
    return syscall(call, fd);
}

int fsync(int fd) { return sync_with_faults(SYS_fsync, fd); }
int fdatasync(int fd) { return sync_with_faults(SYS_fdatasync, fd); }

static ssize_t write_at(int fd, const void *bytes, size_t count, off_t at) {
    if (setting(WRITE_TEARS_IN) > 0 && is_in_fault_dir(fd) && countdown_expires(WRITE_TEARS_IN)) {
        syscall(SYS_pwrite64, fd, bytes, count / 2, at);
        kill(getpid(), SIGKILL);
    }
    return syscall(SYS_pwrite64, fd, bytes, count, at);
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t at) { return write_at(fd, bytes, count, at); }
ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) { return write_at(fd, bytes, count, at); }

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = dlsym(RTLD_NEXT, "getaddrinfo");
    usleep(setting(LOOKUP_TAKES_MS) * 1000);
    return real(name, service, hints, found);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    int failed = real(clock, now);
    if (!failed && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) now->tv_sec += setting(CLOCK_AHEAD_S);
    return failed;
}

int gettimeofday(struct timeval *now, void *zone) {
    struct timespec exact;
    (void)zone;
    clock_gettime(CLOCK_REALTIME, &exact);
    now->tv_sec = exact.tv_sec;
    now->tv_usec = exact.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *into) {
    struct timespec exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    if (into) *into = exact.tv_sec;
    return exact.tv_sec;
}
