// A preloaded library that slows a process's monotonic clock and timeouts by SLOWDOWN.
//
// Callgrind slows a master about as much. With the real clock, elections would time out, and timers would account for
// most of the instructions. The library covers the three libc functions through which std and tokio read and wait for time.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/futex.h>
#include <linux/seccomp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>

#define NS_PER_S 1000000000L
#define GET_AUXV 0x41555856

static long (*next_syscall)(long, ...);
static int (*next_clock_gettime)(clockid_t, struct timespec *);
static int (*next_epoll_wait)(int, struct epoll_event *, int, int);

// rustix asks the kernel for the address of the vDSO, which Valgrind has unmapped. If that call fails, it reads
// /proc/self/auxv, which Valgrind emulates.
static void reject_get_auxv(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_prctl, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JEQ, GET_AUXV, 0, 1),
        BPF_STMT(BPF_RET, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof filter[0], filter};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program, 0, 0)) abort();
}

__attribute__((constructor)) static void initialize(void) {
    next_syscall = dlsym(RTLD_NEXT, "syscall");
    next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    next_epoll_wait = dlsym(RTLD_NEXT, "epoll_wait");
    reject_get_auxv();
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = next_clock_gettime(clock, time);
    if (result == 0 && (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE)) {
        long ns = (time->tv_sec * NS_PER_S + time->tv_nsec) / SLOWDOWN;
        *time = (struct timespec){ns / NS_PER_S, ns % NS_PER_S};
    }
    return result;
}

int epoll_wait(int epoll, struct epoll_event *events, int count, int timeout_ms) {
    int is_unlimited = timeout_ms < 0 || timeout_ms > INT_MAX / SLOWDOWN;
    return next_epoll_wait(epoll, events, count, is_unlimited ? -1 : timeout_ms * SLOWDOWN);
}

long syscall(long number, ...) {
    long args[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) args[index] = va_arg(list, long);
    va_end(list);

    // The slow clock has the same origin as the real one, so deadlines scale like durations.
    struct timespec scaled, *timeout = (struct timespec *)args[3];
    int operation = args[1] & FUTEX_CMD_MASK;
    int is_wait = number == SYS_futex && (operation == FUTEX_WAIT || operation == FUTEX_WAIT_BITSET);
    if (is_wait && timeout && timeout->tv_sec < INT_MAX) {
        long ns = timeout->tv_nsec * SLOWDOWN;
        scaled = (struct timespec){timeout->tv_sec * SLOWDOWN + ns / NS_PER_S, ns % NS_PER_S};
        args[3] = (long)&scaled;
    }
    return next_syscall(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
