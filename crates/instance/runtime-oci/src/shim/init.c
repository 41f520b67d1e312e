/* The only code of the runtime that runs where a container can inspect it. See init.rs.
 *
 *   init --exec PROGRAM...      replaces itself with the program
 *   init -- PROGRAM...          runs the program as a child, forwards signals to it and reaps orphans
 *   init --spawn FD PROGRAM...  runs the program as a sibling and reports its process ID on FD
 *   init --pause                holds a PID namespace open and reaps orphans
 *
 * The first two wait for START_SIGNAL from the shim.
 *
 * It links no C library, so it runs in any image. The headers supply constants only. */
#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#define CLONE_AS_SIBLING 0x8000 /* CLONE_PARENT */
#define PATH_BYTES_MAX 4096
#define SIGNAL_MAX 64
#define START_SIGNAL 64
#define EXIT_NOT_RUN 126
#define EXIT_EXEC_FAILED 255

/* Each architecture supplies an entry point, which passes the initial stack to start(), and a system call, which
 * returns a negative error number on failure. */
#if defined(__x86_64__)
#define NATIVE_ARCH AUDIT_ARCH_X86_64
__asm__(".text\n.globl _start\n_start: mov %rsp, %rdi\n and $-16, %rsp\n call start\n");

static long call(long number, long a, long b, long c, long d) {
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = 0;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8) : "rcx", "r11", "memory");
    return number;
}
#elif defined(__aarch64__)
#define NATIVE_ARCH AUDIT_ARCH_AARCH64
__asm__(".text\n.globl _start\n_start: mov x0, sp\n bl start\n");

static long call(long number, long a, long b, long c, long d) {
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = 0;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
}
#else
#error "the oci runtime supports x86_64 and aarch64"
#endif

static const unsigned long ALL_SIGNALS = ~0UL, NO_SIGNALS = 0;

/* Returns the rest of text after prefix, or null if text does not start with it. */
static const char *after(const char *text, const char *prefix) {
    while (*prefix)
        if (*text++ != *prefix++) return 0;
    return text;
}

static int equal(const char *text, const char *other) {
    const char *rest = after(text, other);
    return rest && !*rest;
}

/* Appends text up to its end or the first stop character, truncating at limit. Returns the new end. */
static char *append(char *to, const char *limit, const char *text, char stop) {
    while (*text && *text != stop && to < limit) *to++ = *text++;
    return to;
}

static const char *find(const char *text, char wanted) {
    for (; *text; text++)
        if (*text == wanted) return text;
    return 0;
}

static int fail(const char *program, long error, int exit_code) {
    char line[512], digits[] = "error 000";
    const char *limit = line + sizeof line - 1, *cause = digits;
    for (long place = 8, rest = -error; place > 5; place--, rest /= 10) digits[place] = (char)('0' + rest % 10);
    if (error == -ENOENT) cause = "the file or its interpreter does not exist";
    if (error == -EACCES) cause = "permission denied";
    if (error == -ENOEXEC) cause = "exec format error";
    char *end = append(line, limit, "cannot run the program ", 0);
    end = append(append(append(end, limit, program, 0), limit, ": ", 0), limit, cause, 0);
    *end++ = '\n';
    call(SYS_write, 2, (long)line, end - line, 0);
    return exit_code;
}

/* Like execvp(3), passes a file of unknown format to the shell. That uses the slot before argv. */
static long execute_file(const char *path, const char **argv, const char **envp) {
    long error = call(SYS_execve, (long)path, (long)argv, (long)envp, 0);
    if (error != -ENOEXEC) return error;
    const char *name = argv[0];
    argv[-1] = "/bin/sh";
    argv[0] = path;
    call(SYS_execve, (long)argv[-1], (long)(argv - 1), (long)envp, 0);
    argv[0] = name;
    return error;
}

/* Resets all signals and executes argv, searching PATH. Returns only on failure. */
static long execute(const char **argv, const char **envp) {
    static const unsigned long default_action[4] = {0};
    for (long number = 1; number <= SIGNAL_MAX; number++) call(SYS_rt_sigaction, number, (long)default_action, 0, 8);
    call(SYS_rt_sigprocmask, SIG_SETMASK, (long)&NO_SIGNALS, 0, 8);
    if (find(argv[0], '/')) return execute_file(argv[0], argv, envp);
    const char *directory = 0;
    for (const char **variable = envp; *variable && !directory; variable++) directory = after(*variable, "PATH=");
    long result = -ENOENT;
    while (directory) {
        char path[PATH_BYTES_MAX + 1];
        const char *limit = path + PATH_BYTES_MAX;
        char *end = append(path, limit, directory, ':');
        /* An empty entry is the working directory. */
        if (end > path) end = append(end, limit, "/", 0);
        *append(end, limit, argv[0], 0) = 0;
        long error = execute_file(path, argv, envp);
        if (error == -EACCES) result = error;
        else if (error != -ENOENT && error != -ENOTDIR) return error;
        directory = find(directory, ':');
        if (directory) directory++;
    }
    return result;
}

/* Reaps children and forwards signals until child exits, and returns its exit code. Never returns if child is 0. */
static int supervise(long child) {
    for (;;) {
        int status = 0;
        long reaped;
        while ((reaped = call(SYS_wait4, -1, (long)&status, WNOHANG, 0)) > 0)
            if (reaped == child) return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
        long number = call(SYS_rt_sigtimedwait, (long)&ALL_SIGNALS, 0, 0, 8);
        if (child && number > 0 && number != SIGCHLD) call(SYS_kill, child, number, 0, 0);
    }
}

static int run_as_child(const char **argv, const char **envp) {
    long child = call(SYS_clone, SIGCHLD, 0, 0, 0);
    if (child < 0) return fail(argv[0], child, EXIT_NOT_RUN);
    if (child > 0) return supervise(child);
    /* With its own foreground process group, the program receives each signal from the terminal once. */
    int group = (int)call(SYS_getpid, 0, 0, 0, 0);
    call(SYS_setpgid, 0, 0, 0, 0);
    call(SYS_ioctl, 0, TIOCSPGRP, (long)&group, 0);
    return fail(argv[0], execute(argv, envp), EXIT_NOT_RUN);
}

/* Writes 32-bit integers to the descriptor: the process ID, and a negative error number on failure. */
static int run_as_sibling(const char *descriptor, const char **argv, const char **envp) {
    long fd = 0;
    while (*descriptor) fd = fd * 10 + (*descriptor++ - '0');
    call(SYS_fcntl, fd, F_SETFD, FD_CLOEXEC, 0);
    int report = (int)call(SYS_clone, CLONE_AS_SIBLING | SIGCHLD, 0, 0, 0);
    if (report == 0) {
        call(SYS_setsid, 0, 0, 0, 0);
        call(SYS_ioctl, 0, TIOCSCTTY, 0, 0);
        report = (int)execute(argv, envp);
    }
    call(SYS_write, fd, (long)&report, sizeof report, 0);
    return 0;
}

/* Other containers of the task can send the signal too. A sender outside this PID namespace has the ID 0, which is
 * then also the parent's. */
static void wait_for_start(void) {
    static const unsigned long start_signal = 1UL << (START_SIGNAL - 1);
    static siginfo_t info;
    while (call(SYS_rt_sigtimedwait, (long)&start_signal, (long)&info, 0, 8) < 0 || info.si_code != SI_USER ||
           info.si_pid != call(SYS_getppid, 0, 0, 0, 0)) {}
}

static int hold_namespace(void) {
    /* This process is outside the containers' cgroups, and a container with SYS_PTRACE can take it over. The filter
     * leaves it no way to open a file, allocate memory or start a process. */
    static struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, NATIVE_ARCH, 0, 4),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_close, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_wait4, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_rt_sigtimedwait, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
    call(SYS_prctl, PR_SET_DUMPABLE, 0, 0, 0);
    call(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1, 0, 0);
    long error = call(SYS_seccomp, SECCOMP_SET_MODE_FILTER, 0, (long)&filter, 0);
    if (error) {
        /* The shim reads errors from standard output. */
        call(SYS_dup3, 1, 2, 0, 0);
        return fail("init --pause", error, EXIT_NOT_RUN);
    }
    /* The shim waits for end of file on these. */
    for (long fd = 0; fd < 3; fd++) call(SYS_close, fd, 0, 0, 0);
    return supervise(0);
}

static int run(long argc, const char **argv, const char **envp) {
    call(SYS_prctl, PR_SET_NAME, (long)"init", 0, 0);
    call(SYS_rt_sigprocmask, SIG_SETMASK, (long)&ALL_SIGNALS, 0, 8);
    if (argc > 2 && (equal(argv[1], "--exec") || equal(argv[1], "--"))) wait_for_start();
    if (argc > 2 && equal(argv[1], "--exec")) return fail(argv[2], execute(argv + 2, envp), EXIT_EXEC_FAILED);
    if (argc > 2 && equal(argv[1], "--")) return run_as_child(argv + 2, envp);
    if (argc > 3 && equal(argv[1], "--spawn")) return run_as_sibling(argv[2], argv + 3, envp);
    if (argc == 2 && equal(argv[1], "--pause")) return hold_namespace();
    return fail("/proc/self/exe", -EACCES, EXIT_NOT_RUN);
}

__attribute__((used)) void start(long *stack) {
    const char **argv = (const char **)(stack + 1);
    call(SYS_exit_group, run(stack[0], argv, argv + stack[0] + 1), 0, 0, 0);
}
