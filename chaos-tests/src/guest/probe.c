/* Commands that probe a container's environment and print one line per result. `,` separates commands. */
#define _GNU_SOURCE
#include "probe.h"
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

extern char **environ;

/* Prints `word` on success, or the errno message on failure. Returns 1 on failure. */
static int report(int succeeded, const char *word) {
    puts(succeeded ? word : strerror(errno));
    return !succeeded;
}

static int write_file(const char *path, const char *text) {
    int file = open(path, O_CREAT | O_WRONLY | O_APPEND, 0644);
    /* A single unbuffered write, because another container may be polling the file. */
    return report(file >= 0 && dprintf(file, "%s\n", text) > 0, "written");
}

static int read_file(const char *path) {
    char bytes[4096];
    int file = open(path, O_RDONLY);
    if (file < 0) return report(0, "");
    for (ssize_t got; (got = read(file, bytes, sizeof bytes)) > 0;) fwrite(bytes, 1, got, stdout);
    return 0;
}

/* Prints the lines of a file that contain a word. */
static int find_in(const char *path, const char *word) {
    char line[4096];
    FILE *file = fopen(path, "r");
    if (!file) return report(0, "");
    while (fgets(line, sizeof line, file))
        if (strstr(line, word)) fputs(line, stdout);
    return 0;
}

static int list(const char *path) {
    struct dirent **names;
    int count = scandir(path, &names, NULL, alphasort), shown = 0;
    if (count < 0) return report(0, "");
    for (int at = 0; at < count; at++)
        if (names[at]->d_name[0] != '.') printf("%s%s", shown++ ? " " : "", names[at]->d_name);
    puts(shown ? "" : "nothing");
    return 0;
}

static int owner(const char *path) {
    struct stat info;
    if (lstat(path, &info)) return report(0, "");
    printf("%o %d:%d\n", info.st_mode & 07777, info.st_uid, info.st_gid);
    return 0;
}

static int size(const char *path) {
    struct statvfs info;
    if (statvfs(path, &info)) return report(0, "");
    printf("%llu MiB\n", (unsigned long long)info.f_blocks * info.f_frsize >> 20);
    return 0;
}

/* Prints the type and options of the topmost mount at a path. */
static int mounted(const char *path) {
    char line[4096], place[1024], kind[64], options[2048], found[2200] = "nothing";
    FILE *mounts = fopen("/proc/self/mounts", "r");
    while (mounts && fgets(line, sizeof line, mounts))
        if (sscanf(line, "%*s %1023s %63s %2047s", place, kind, options) == 3 && !strcmp(place, path))
            snprintf(found, sizeof found, "%s %s", kind, options);
    puts(found);
    return 0;
}

static long long number_in(const char *path) {
    long long number = -1;
    FILE *file = fopen(path, "r");
    if (file && fscanf(file, "%lld", &number) != 1) number = -1;
    if (file) fclose(file);
    return number;
}

/* Prints the container's swap limit. cgroup v1 limits memory and swap together. */
static int swap(void) {
    long long swap = number_in("/sys/fs/cgroup/memory.swap.max");
    long long memory = number_in("/sys/fs/cgroup/memory/memory.limit_in_bytes");
    long long both = number_in("/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes");
    if (swap < 0 && memory >= 0 && both >= 0) swap = both - memory;
    if (swap < 0) puts("no limit");
    else printf("%lld MiB\n", swap >> 20);
    return 0;
}

static int limit(const char *name) {
    static const struct { const char *name; int number; } all[] = {
        {"core", RLIMIT_CORE}, {"nofile", RLIMIT_NOFILE}, {"nproc", RLIMIT_NPROC}, {"stack", RLIMIT_STACK},
        {"memlock", RLIMIT_MEMLOCK}, {"fsize", RLIMIT_FSIZE}, {"cpu", RLIMIT_CPU}};
    for (size_t at = 0; at < sizeof all / sizeof *all; at++) {
        struct rlimit info;
        if (strcmp(all[at].name, name) || getrlimit(all[at].number, &info)) continue;
        printf("%lld %lld\n", (long long)info.rlim_cur, (long long)info.rlim_max);
        return 0;
    }
    return 64;
}

/* Prints whether the capability with this number is in the bounding set. */
static int capability(const char *number) {
    puts(prctl(PR_CAPBSET_READ, atoi(number)) == 1 ? "yes" : "no");
    return 0;
}

/* Prints whether standard input is open, has data or is at end of file. */
static int input(void) {
    struct pollfd info = {.fd = 0, .events = POLLIN};
    char byte;
    puts(poll(&info, 1, 200) == 0 ? "open" : read(0, &byte, 1) > 0 ? "data" : "ended");
    return 0;
}

/* Creates an orphan and prints 0 once another process has reaped it, or 1 if it remains a zombie. */
static int orphan(void) {
    int ends[2];
    pid_t orphan;
    if (pipe(ends)) return report(0, "");
    pid_t child = fork();
    if (child == 0) {
        orphan = fork();
        _exit(orphan != 0 && write(ends[1], &orphan, sizeof orphan) != sizeof orphan);
    }
    close(ends[1]);
    waitpid(child, NULL, 0);
    if (read(ends[0], &orphan, sizeof orphan) != sizeof orphan || orphan < 0) return report(0, "");
    /* If this process adopted the orphan, wait for its exit without reaping it. No other process can reap it. */
    siginfo_t info;
    int is_adopted = waitid(P_PID, orphan, &info, WEXITED | WNOWAIT) == 0;
    for (int tries = 0; !is_adopted && tries < 1200 && kill(orphan, 0) == 0; tries++) usleep(50000);
    printf("%d\n", kill(orphan, 0) == 0);
    return 0;
}

static int has_process(const char *word) {
    DIR *all = opendir("/proc");
    for (struct dirent *entry; all && (entry = readdir(all));) {
        char path[300], line[4096] = "";
        if (atoi(entry->d_name) <= 0 || atoi(entry->d_name) == getpid()) continue;
        snprintf(path, sizeof path, "/proc/%s/cmdline", entry->d_name);
        int file = open(path, O_RDONLY);
        ssize_t got = file < 0 ? 0 : read(file, line, sizeof line - 1);
        if (file >= 0) close(file);
        if (got > 0 && memmem(line, got, word, strlen(word))) { closedir(all); return 1; }
    }
    if (all) closedir(all);
    return 0;
}

/* Prints whether another process with this word in its command line is visible. Retries while it may be starting. */
static int wait_for_process(const char *word) {
    int found = 0;
    for (int tries = 0; tries < 20 && !(found = has_process(word)); tries++) usleep(50000);
    puts(found ? "yes" : "no");
    return 0;
}

static void on_signal(int number) {
    char line[32];
    int length = snprintf(line, sizeof line, "signal %d\n", number);
    _exit(write(1, line, length) != length);
}

/* Creates a non-empty file that `until` can wait for. Safe in a signal handler. */
static int mark(const char *path) {
    int file = open(path, O_CREAT | O_WRONLY, 0644);
    return file < 0 || write(file, ".", 1) != 1;
}

/* Prints the first signal and exits. If `ready` is an absolute path, creates it once the handlers are installed. */
static int listen_for_signals(const char *ready) {
    for (int number = 1; number <= SIGRTMAX; number++)
        if (number != SIGCHLD) signal(number, on_signal);
    puts("ready");
    fflush(stdout);
    if (*ready == '/' && mark(ready)) return report(0, "");
    for (;;) pause();
}

/* Blocks forever and ignores SIGHUP. */
static int hang(void) {
    signal(SIGHUP, SIG_IGN);
    puts("ready");
    fflush(stdout);
    for (;;) pause();
}

static const char *marker, *peer_marker;

static void mark_and_exit(int number) {
    (void)number;
    usleep(1500000);
    int file = open(marker, O_CREAT | O_WRONLY, 0644);
    _exit(file < 0);
}

static void report_stop_order(int number) {
    (void)number;
    const char *line = access(marker, F_OK) ? "before the other\n" : "after the other\n";
    _exit(write(1, line, strlen(line)) < 0);
}

/* Exits only after the peer has been signalled too, so both succeed only if they are stopped concurrently. */
static void meet(int number) {
    (void)number;
    if (mark(marker)) _exit(1);
    while (access(peer_marker, F_OK)) usleep(50000);
    _exit(0);
}

/* Waits for SIGTERM and runs `handler`, which creates or checks the marker file at `path`. */
static int wait_for_term(const char *path, void (*handler)(int)) {
    marker = path;
    signal(SIGTERM, handler);
    puts("ready");
    fflush(stdout);
    for (;;) pause();
}

/* Prints whether a TCP connection succeeds within a second. */
static int reach(const char *host, const char *port) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(port))};
    struct pollfd peer = {.fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0), .events = POLLOUT};
    int error = 0;
    socklen_t size = sizeof error;
    inet_aton(host, &address.sin_addr);
    if (connect(peer.fd, (void *)&address, sizeof address) && errno != EINPROGRESS) return report(0, "");
    if (poll(&peer, 1, 1000) == 0) { puts("silence"); return 0; }
    getsockopt(peer.fd, SOL_SOCKET, SO_ERROR, &error, &size);
    puts(error ? strerror(error) : "reached");
    return 0;
}

static int message_queue(const char *command, const char *key) {
    int should_create = !strcmp(command, "make");
    return report(msgget(atoi(key), should_create ? IPC_CREAT | 0600 : 0) >= 0, should_create ? "made" : "found");
}

/* Waits up to 90 s for a file to be non-empty. */
static int until(const char *path) {
    struct stat info;
    for (int tries = 0; tries < 1800; tries++, usleep(50000))
        if (!stat(path, &info) && info.st_size > 0) { puts("there"); return 0; }
    puts("not there");
    return 1;
}

/* Counts its runs in a file. Runs before number `run` sleep for `seconds` and exit with code 3. */
static int fail_until(int run, const char *path, const char *seconds) {
    struct stat info = {0};
    int file = open(path, O_CREAT | O_WRONLY | O_APPEND, 0644);
    if (file < 0 || write(file, ".", 1) != 1 || fstat(file, &info)) return report(0, "");
    close(file);
    printf("run %d\n", (int)info.st_size);
    fflush(stdout);
    if (info.st_size >= run) return 0;
    usleep(atof(seconds) * 1e6);
    _exit(3);
}

static int use_memory(int mib) {
    for (int at = 0; at < mib; at++) {
        char *block = malloc(1 << 20);
        if (!block) return 12;
        memset(block, at | 1, 1 << 20);
    }
    puts("used");
    return 0;
}

/* Starts up to `count` children and prints whether all of them started. */
static int children(int count) {
    int started = 0;
    for (int at = 0; at < count; at++) {
        pid_t child = fork();
        if (child == 0) { pause(); _exit(0); }
        started += child > 0;
    }
    puts(started == count ? "all" : "some");
    return 0;
}

static int run_command(int count, char **words) {
    const char *command = words[0], *first = count > 1 ? words[1] : "", *second = count > 2 ? words[2] : "";
    const char *third = count > 3 ? words[3] : "";
    if (!strcmp(command, "write")) return write_file(first, second);
    if (!strcmp(command, "read")) return read_file(first);
    if (!strcmp(command, "find")) return find_in(first, second);
    if (!strcmp(command, "list")) return list(first);
    if (!strcmp(command, "owner")) return owner(first);
    if (!strcmp(command, "size")) return size(first);
    if (!strcmp(command, "mounted")) return mounted(first);
    if (!strcmp(command, "mount")) return report(!mount("none", first, "tmpfs", 0, ""), "mounted");
    if (!strcmp(command, "swap")) return swap();
    if (!strcmp(command, "reach")) return reach(first, second);
    if (!strcmp(command, "often")) return flood(first);
    if (!strcmp(command, "limit")) return limit(first);
    if (!strcmp(command, "capability")) return capability(first);
    if (!strcmp(command, "input")) return input();
    if (!strcmp(command, "orphan")) return orphan();
    if (!strcmp(command, "sees")) return wait_for_process(first);
    if (!strcmp(command, "signals")) return listen_for_signals(first);
    if (!strcmp(command, "hang")) return hang();
    if (!strcmp(command, "leave")) return wait_for_term(first, mark_and_exit);
    if (!strcmp(command, "look-back")) return wait_for_term(first, report_stop_order);
    if (!strcmp(command, "meet")) { peer_marker = second; return wait_for_term(first, meet); }
    if (!strcmp(command, "queue")) return message_queue(first, second);
    if (!strcmp(command, "until")) return until(first);
    if (!strcmp(command, "fail-until")) return fail_until(atoi(first), second, third);
    if (!strcmp(command, "memory")) return use_memory(atoi(first));
    if (!strcmp(command, "children")) return children(atoi(first));
    if (!strcmp(command, "lines")) { for (int at = 1; at <= atoi(first); at++) printf("line %d\n", at); return 0; }
    if (!strcmp(command, "page")) return page(first, second);
    if (!strcmp(command, "ask")) return http_get(first);
    if (!strcmp(command, "route")) return route();
    if (!strcmp(command, "exit")) return atoi(first);
    if (!strcmp(command, "open")) return report(open(first, strcmp(second, "reading") ? O_RDWR : O_RDONLY) >= 0, "opened");
    if (!strcmp(command, "remove")) return report(!remove(first), "removed");
    if (!strcmp(command, "link")) return report(!symlink(first, second), "linked");
    if (!strcmp(command, "own")) return report(!chown(first, atoi(second), atoi(second)), "changed");
    if (!strcmp(command, "terminal")) { puts(isatty(0) && isatty(1) ? "yes" : "no"); return 0; }
    if (!strcmp(command, "process")) { puts(getpid() == 1 ? "the first" : getppid() == 1 ? "a child of the first" : "another"); return 0; }
    if (!strcmp(command, "user")) { printf("%d:%d\n", getuid(), getgid()); return 0; }
    if (!strcmp(command, "directory")) { char path[1024]; puts(getcwd(path, sizeof path)); return 0; }
    if (!strcmp(command, "name")) { char name[256]; gethostname(name, sizeof name); puts(name); return 0; }
    if (!strcmp(command, "variable")) { puts(getenv(first) ? getenv(first) : "unset"); return 0; }
    if (!strcmp(command, "sleep")) { usleep(atof(first) * 1e6); return 0; }
    return -1;
}

int probe(int count, char **words) {
    int result = 0;
    for (int from = 0, to; from < count; from = to + 1) {
        for (to = from; to < count && strcmp(words[to], ","); to++) {}
        int status = run_command(to - from, words + from);
        fflush(stdout);
        if (status < 0) return status;
        if (status) result = status;
    }
    return result;
}
