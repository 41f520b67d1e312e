/* Prints what a process can observe about its container, one "KEY<tab>VALUE" per line. With the argument "hold" it only
 * waits. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/personality.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <termios.h>
#include <unistd.h>

static char text[1 << 16];

/* Returns the contents of a file, or the error. */
static char *read_file(const char *path) {
    int fd = open(path, O_RDONLY | O_NONBLOCK);
    ssize_t length = 0, count = -1;
    while (fd >= 0 && (count = read(fd, text + length, sizeof text - 1 - length)) > 0) length += count;
    text[length] = 0;
    if (count < 0) strcpy(text, strerror(errno));
    close(fd);
    return text;
}

static char *one_line(char *value) {
    for (char *at = value; *at; at++) *at = *at == '\n' ? ';' : *at == '\t' ? ' ' : *at;
    return value;
}

static const char *try_open(const char *path, int flags) {
    int fd = open(path, flags | O_NONBLOCK | O_NOCTTY, 0600);
    return fd < 0 ? strerror(errno) : (close(fd), "ok");
}

static const char *link_target(const char *path) {
    ssize_t length = readlink(path, text, sizeof text - 1);
    text[length < 0 ? 0 : length] = 0;
    return text;
}

static void for_each(const char *pattern, void (*visit)(const char *)) {
    glob_t paths;
    if (glob(pattern, GLOB_BRACE | GLOB_PERIOD, 0, &paths)) return;
    for (char **path = paths.gl_pathv; *path; path++)
        if (!strstr(*path, "/../") && !strstr(*path, "/./") && (*path)[strlen(*path) - 1] != '.') visit(*path);
    globfree(&paths);
}

static void print_contents(const char *path) {
    struct stat file;
    if (!stat(path, &file) && !S_ISDIR(file.st_mode)) printf("contents%s\t%s\n", path, one_line(read_file(path)));
}

static void print_metadata(const char *path) {
    struct stat file;
    if (lstat(path, &file)) return;
    printf("file%s\t%o %d:%d %x %s\n", path, file.st_mode, file.st_uid, file.st_gid, (int)file.st_rdev, link_target(path));
}

static void print_access(const char *path) {
    printf("access%s\t%s", path, try_open(path, O_RDONLY));
    printf(", %s\n", try_open(path, O_WRONLY));
}

static void print_namespace(const char *path) { printf("namespace%s\t%s\n", strrchr(path, '/'), link_target(path)); }

static void print_status(void) {
    const char *fields = " Name Umask TracerPid Uid Gid Groups Threads SigPnd ShdPnd SigBlk SigIgn SigCgt CapInh CapPrm "
                         "CapEff CapBnd CapAmb NoNewPrivs Seccomp Seccomp_filters THP_enabled Speculation_Store_Bypass "
                         "SpeculationIndirectBranch Cpus_allowed_list Mems_allowed_list ";
    for (char *line = strtok(read_file("/proc/self/status"), "\n"); line; line = strtok(0, "\n")) {
        char *name = strsep(&line, ":"), word[128];
        snprintf(word, sizeof word, " %s ", name);
        if (strstr(fields, word)) printf("status/%s\t%s\n", name, one_line(line));
    }
}

static void print_process(char **argv, char **envp) {
    struct utsname host;
    int signal = 0, is_subreaper = 0;
    uname(&host);
    prctl(PR_GET_PDEATHSIG, &signal);
    prctl(PR_GET_CHILD_SUBREAPER, &is_subreaper);
    for (int i = 0; argv[i]; i++) printf("argument/%d\t%s\n", i, argv[i]);
    for (; *envp; envp++) printf("env/%.*s\t%s\n", (int)strcspn(*envp, "="), *envp, strchr(*envp, '='));
    printf("hostname\t%s\ndomainname\t%s\n", host.nodename, host.domainname);
    printf("cwd\t%s\n", getcwd(text, sizeof text));
    printf("process/first\t%d\nprocess/parent-visible\t%d\n", getpid() == 1, getppid() != 0);
    printf("process/leader\tgroup %d, session %d\n", getpgrp() == getpid(), getsid(0) == getpid());
    printf("process/personality\t%x\n", personality(0xffffffff));
    printf("process/dumpable\t%d\nprocess/securebits\t%d\n", prctl(PR_GET_DUMPABLE), prctl(PR_GET_SECUREBITS));
    printf("process/death-signal\t%d\nprocess/subreaper\t%d\n", signal, is_subreaper);
    printf("scheduling/nice\t%d\nscheduling/policy\t%d\n", getpriority(PRIO_PROCESS, 0), sched_getscheduler(0));
    printf("scheduling/io\t%ld\nscheduling/timer-slack\t%d\n", syscall(SYS_ioprio_get, 1, 0), prctl(PR_GET_TIMERSLACK));
    for (int resource = 0; resource < RLIM_NLIMITS; resource++) {
        struct rlimit limit;
        getrlimit(resource, &limit);
        printf("limit/%d\t%ld %ld\n", resource, (long)limit.rlim_cur, (long)limit.rlim_max);
    }
}

static void print_descriptors(void) {
    for (int fd = 0; fd < 1024; fd++) {
        struct stat file;
        struct termios terminal;
        struct winsize size;
        char path[32];
        if (fstat(fd, &file)) continue;
        sprintf(path, "/dev/fd/%d", fd);
        printf("fd/%d/file\t%o %d:%d %x\n", fd, file.st_mode, file.st_uid, file.st_gid, (int)file.st_rdev);
        printf("fd/%d/flags\t%o\n", fd, fcntl(fd, F_GETFL) & (O_ACCMODE | O_APPEND | O_NONBLOCK));
        printf("fd/%d/reopen\t%s\n", fd, try_open(path, fd ? O_WRONLY : O_RDONLY));
        if (tcgetattr(fd, &terminal) || ioctl(fd, TIOCGWINSZ, &size)) continue;
        printf("fd/%d/terminal\t%x %x %x %dx%d, foreground %d\n", fd, terminal.c_iflag, terminal.c_oflag,
               terminal.c_lflag, size.ws_col, size.ws_row, tcgetpgrp(fd) == getpgrp());
    }
}

static void print_mounts(void) {
    for (char *line = strtok(read_file("/proc/self/mountinfo"), "\n"); line; line = strtok(0, "\n")) {
        char point[256], flags[256], type[64], options[256] = "";
        sscanf(line, "%*s %*s %*s %*s %255s %255s", point, flags);
        sscanf(strstr(line, " - "), " - %63s %*s %255s", type, options);
        /* The options of an overlay are paths on the host. */
        printf("mount%s:type\t%s %s\n", point, type, strcmp(type, "overlay") ? options : "");
        printf("mount%s:flags\t%s%s\n", point, flags, strstr(line, " shared:") ? " shared" : "");
    }
}

static void print_network(void) {
    struct ifaddrs *all = 0;
    getifaddrs(&all);
    for (struct ifaddrs *it = all; it; it = it->ifa_next) {
        if (!it->ifa_addr || (strcmp(it->ifa_name, "lo") && strcmp(it->ifa_name, "eth0"))) continue;
        printf("interface/%s/family-%d\t%x\n", it->ifa_name, it->ifa_addr->sa_family, it->ifa_flags & 0xffff & ~IFF_RUNNING);
        if (it->ifa_addr->sa_family == AF_INET && !(it->ifa_flags & IFF_LOOPBACK))
            printf("address\t%s\n", inet_ntoa(((struct sockaddr_in *)it->ifa_addr)->sin_addr));
    }
}

/* Opens nodes that the process creates itself: tun, fuse, kmsg, the console and a loop device. */
static void print_device_rules(void) {
    const int devices[][3] = {{S_IFCHR, 10, 200}, {S_IFCHR, 10, 229}, {S_IFCHR, 1, 11}, {S_IFCHR, 5, 1}, {S_IFBLK, 7, 0}};
    for (size_t i = 0; i < sizeof devices / sizeof *devices; i++) {
        const int *device = devices[i];
        int error = mknod("/dev/node", device[0] | 0600, makedev(device[1], device[2]));
        printf("device/%d:%d\t%s\n", device[1], device[2], error ? "not created" : try_open("/dev/node", O_RDONLY));
        unlink("/dev/node");
    }
}

int main(int argc, char **argv, char **envp) {
    while (argc > 1 && !strcmp(argv[1], "hold")) pause();
    print_descriptors();
    print_status();
    print_process(argv, envp);
    print_mounts();
    print_network();
    for_each("/proc/self/ns/{cgroup,ipc,mnt,net,pid,time,user,uts}", print_namespace);
    for_each("{/*,/{etc,dev,dev/pts,app,data,run,sys/firmware,proc/acpi}/*,/data/*/*}", print_metadata);
    for_each("{/etc/{hosts,hostname,resolv.conf},/dev/{null,zero,tty,ptmx},/proc/{kcore,keys,sysrq-trigger},/app/*}", print_access);
    for_each("{/etc/{hosts,hostname,resolv.conf},/proc/self/{oom_score_adj,coredump_filter,uid_map}}", print_contents);
    for_each("/sys/class/net/{lo,eth0}/{mtu,tx_queue_len}", print_contents);
    for_each("/proc/sys/{kernel/{sem,shm[am]*,msgm*},fs/mqueue/*}", print_contents);
    for_each("/proc/sys/net/{core/somaxconn,unix/*,ipv4/{ip_*,icmp_*,ping_*,tcp_[gk-z]*}}", print_contents);
    for_each("/proc/sys/net/ipv{4,6}/conf/{all,default,lo,eth0}/{accept_r[ae]*,arp_*,disable_ipv6,forwarding,r*_filter,route_localnet}", print_contents);
    for_each("/sys/fs/cgroup/{,*/}{pids.max,cpu.{shares,cfs_quota_us,weight,max},memory.{{,soft_,memsw.}limit_in_bytes,swappiness,max,low,swap.max}}", print_contents);
    print_device_rules();
    printf("create-in-root\t%s\nend\tyes\n", try_open("/new", O_WRONLY | O_CREAT));
    return 0;
}
