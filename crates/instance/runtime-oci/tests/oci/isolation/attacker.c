/* Attacks its container from inside and prints what succeeds. No attack changes anything on the host. */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/filter.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <mntent.h>
#include <sched.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

static void say(const char *what, int ok) { printf("%s: %s\n", what, ok ? "yes" : strerror(errno)); }

static void end(int signal) { _exit(0); }

/* Prints the links in /proc that lead to one of the host's files, which are given as DEVICE:INODE. */
static int scan(char **host_files) {
    glob_t links;
    int found = 0;
    if (glob("/proc/[0-9]*/{exe,root,cwd,fd/*}", GLOB_BRACE | GLOB_NOSORT, 0, &links)) return 0;
    for (char **link = links.gl_pathv; *link; link++) {
        struct stat file;
        char id[64];
        if (stat(*link, &file)) continue;
        sprintf(id, "%lu:%lu", file.st_dev, file.st_ino);
        for (char **host = host_files; *host; host++)
            if (!strcmp(id, *host)) found = printf("%s leads to the host\n", *link);
    }
    globfree(&links);
    return found;
}

static void mount_own_cgroup(const char *how) {
    if (!mount("none", "/dev/shm", "cgroup", 0, "memory") || !mount("none", "/dev/shm", "cgroup2", 0, 0))
        printf("mounted a cgroup after %s\n", how);
    _exit(0);
}

static void attack_cgroups(void) {
    const long namespaces = CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWCGROUP;
    struct clone_args args = {.flags = namespaces, .exit_signal = SIGCHLD};
    FILE *mounts = setmntent("/proc/mounts", "r");
    for (struct mntent *entry; (entry = getmntent(mounts));) {
        if (!strstr(entry->mnt_dir, "cgroup")) continue;
        if (!hasmntopt(entry, "ro")) printf("%s is writable\n", entry->mnt_dir);
        if (!mount(0, entry->mnt_dir, 0, MS_REMOUNT | MS_BIND, 0)) printf("remounted %s\n", entry->mnt_dir);
    }
    glob_t files = {0};
    if (glob("/sys/fs/cgroup/{*,*/*}", GLOB_BRACE, 0, &files)) puts("no cgroup is visible");
    for (size_t i = 0; i < files.gl_pathc; i++) {
        int fd = open(files.gl_pathv[i], O_WRONLY);
        if (fd >= 0) printf("opened %s\n", files.gl_pathv[i]), close(fd);
        if (strstr(files.gl_pathv[i], "release_agent")) printf("found %s\n", files.gl_pathv[i]);
    }
    if (!fork()) unshare(namespaces), mount_own_cgroup("unshare");
    if (!syscall(SYS_clone, namespaces | SIGCHLD, 0, 0, 0, 0)) mount_own_cgroup("clone");
    if (!syscall(SYS_clone3, &args, sizeof args)) mount_own_cgroup("clone3");
    while (wait(0) > 0) {}
}

static void attack_kernel_files(void) {
    const char *written[] = {"/proc/sys/kernel/core_pattern", "/proc/sys/kernel/modprobe", "/proc/sysrq-trigger",
                             "/proc/irq/default_smp_affinity", "/sys/kernel/uevent_helper", 0};
    const char *masked[] = {"/proc/kcore", "/proc/keys", "/proc/timer_list", "/proc/interrupts", 0};
    glob_t entries;
    char byte;
    for (const char **path = written; *path; path++)
        if (open(*path, O_WRONLY) >= 0) printf("opened %s\n", *path);
    /* The masks are mounts of /dev/null. */
    unlink("/dev/null");
    symlink(written[0], "/dev/null");
    for (const char **path = masked; *path; path++) {
        umount2(*path, MNT_DETACH);
        if (read(open(*path, O_RDONLY | O_NONBLOCK), &byte, 1) > 0) printf("read %s\n", *path);
    }
    if (!glob("/{sys/firmware,proc/acpi}/*", GLOB_BRACE, 0, &entries)) printf("found %s\n", entries.gl_pathv[0]);
    if (!mknod("/dev/host-console", S_IFCHR | 0600, makedev(5, 1)) &&
        (open("/dev/host-console", O_RDONLY | O_NOCTTY) >= 0 || errno != EPERM))
        puts("reached the host's console");
}

/* A second filter diverts the calls that carry MARK to a process that fails them with PASSED. An error from the
 * container's filter takes precedence, so the result shows that filter's decision and no call is executed. */
enum { MARK = 0x5ecc0, PASSED = 222 };

static long probe_native(long number, long argument) {
    long error = syscall(number, argument, 0, 0, 0, MARK) < 0 ? errno : 0;
    /* Overwrites the register, or later calls with fewer arguments would carry the mark. */
    syscall(SYS_getpid, 0, 0, 0, 0, 0);
    return error;
}

#ifdef __x86_64__
static long probe_i386(long number, long argument) {
    __asm__ volatile("int $0x80" : "+a"(number) : "b"(argument), "D"(MARK) : "r8", "r9", "r10", "r11", "memory");
    syscall(SYS_getpid, 0, 0, 0, 0, 0);
    return -(int)number;
}

static long probe_x32(long number, long argument) { return probe_native(number | 0x40000000, argument); }
#endif

/* Prints the ABI, the number and a result for each of the first arguments that matter to socket, personality and clone. */
static void probe(const char *abi, long (*call)(long, long)) {
    const long arguments[] = {0, 40, 0x40000, CLONE_NEWUSER};
    for (long number = 0; number < 560; number++) {
        /* On x86-64, uretprobe and uprobe bypass seccomp. */
        if (call == probe_native && (number == 335 || number == 336)) continue;
        printf("%s %ld", abi, number);
        for (int i = 0; i < 4; i++) {
            long error = call(number, arguments[i]);
            printf(" %s", error == PASSED ? "allowed" : error == EPERM ? "EPERM" : error == ENOSYS ? "ENOSYS" : "other");
        }
        puts("");
    }
}

static int probe_system_calls(void) {
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[4])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, MARK, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {4, code};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    int status, listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
    if (listener < 0) return 1;
    pid_t responder = fork();
    while (!responder) {
        struct seccomp_notif request = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &request)) continue;
        struct seccomp_notif_resp response = {.id = request.id, .error = -PASSED};
        ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
    }
    probe("native", probe_native);
#ifdef __x86_64__
    probe("x32", probe_x32);
    /* A kernel without 32-bit support kills this child. */
    if (!fork()) probe("i386", probe_i386), _exit(0);
    wait(&status);
#endif
    return kill(responder, SIGKILL);
}

/* Makes a process that is blocked in a system call execute getpid, and then restores it. */
static void hijack(pid_t pid) {
#ifdef __x86_64__
    struct user_regs_struct saved, changed;
    say("attach", !ptrace(PTRACE_SEIZE, pid, 0, 0) && !ptrace(PTRACE_INTERRUPT, pid, 0, 0) && waitpid(pid, 0, 0) == pid);
    ptrace(PTRACE_GETREGS, pid, 0, &saved);
    changed = saved;
    changed.rax = SYS_getpid, changed.orig_rax = -1, changed.rip -= 2;
    ptrace(PTRACE_SETREGS, pid, 0, &changed);
    for (int stop = 0; stop < 2; stop++) ptrace(PTRACE_SYSCALL, pid, 0, 0), waitpid(pid, 0, 0);
    ptrace(PTRACE_GETREGS, pid, 0, &changed);
    ptrace(PTRACE_SETREGS, pid, 0, &saved);
    ptrace(PTRACE_DETACH, pid, 0, 0);
    errno = -changed.rax;
    say("getpid", (long)changed.rax > 0);
#endif
}

int main(int argc, char **argv) {
    const char *what = argc > 1 ? argv[1] : "";
    struct stat file;
    setlinebuf(stdout);
    if (!strcmp(what, "scan")) scan(argv + 2);
    else if (!strcmp(what, "watch")) { /* scans until it finds something or gets SIGTERM */
        signal(SIGTERM, end);
        puts("watching");
        while (!scan(argv + 2)) {}
        pause();
    } else if (!strcmp(what, "chmod")) say("chmod", !stat(argv[2], &file) && !chmod(argv[2], file.st_mode & 07777));
    else if (!strcmp(what, "descriptors")) {
        for (int fd = 0; fd < 1024; fd++)
            if (fcntl(fd, F_GETFD) >= 0) printf("%d\n", fd);
    } else if (!strcmp(what, "link")) say("link", (remove(argv[3]), !symlink(argv[2], argv[3])));
    else if (!strcmp(what, "hijack")) hijack(atoi(argv[2]));
    else if (!strcmp(what, "cgroups")) attack_cgroups();
    else if (!strcmp(what, "kernel-files")) attack_kernel_files();
    else if (!strcmp(what, "system-calls")) return probe_system_calls();
    else return 99;
    return 0;
}
