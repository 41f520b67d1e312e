/* The only process of a pause container: it ignores SIGCHLD, so that the kernel reaps its children, and sleeps until it is
 * killed.
 *
 * It links no C library, so it runs in an otherwise empty image. The headers supply constants only. */
#include <signal.h>
#include <sys/syscall.h>

/* Each architecture supplies an entry point, which calls start() with an aligned stack, and a system call. */
#if defined(__x86_64__)
__asm__(".text\n.globl _start\n_start: and $-16, %rsp\n call start\n");

static void call(long number, long a, long b, long c, long d) {
    register long r10 __asm__("r10") = d;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10) : "rcx", "r11", "memory");
}
#elif defined(__aarch64__)
__asm__(".text\n.globl _start\n_start: bl start\n");

static void call(long number, long a, long b, long c, long d) {
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3) : "memory");
}
#else
#error "the pause binary supports x86_64 and aarch64"
#endif

/* The kernel's struct sigaction, whose layout differs from the C library's. */
static const struct {
    void (*handler)(int);
    unsigned long flags, restorer, mask;
} IGNORE = {SIG_IGN, 0, 0, 0};

__attribute__((used)) void start(void) {
    call(SYS_rt_sigaction, SIGCHLD, (long)&IGNORE, 0, sizeof IGNORE.mask);
    /* aarch64 has no pause(2); ppoll(2) without descriptors or a timeout is equivalent. */
    for (;;) call(SYS_ppoll, 0, 0, 0, 0);
}
