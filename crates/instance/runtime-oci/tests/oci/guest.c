/* The only executable in the test image: a static binary whose first argument selects the command. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static void on_signal(int signal) { _exit(40 + signal); }

static int serve(int port, const char *text) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), one = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 16)) return 1;
    puts("listening");
    fflush(stdout);
    for (;;) {
        int peer = accept(listener, 0, 0);
        char request[4096], response[4096];
        read(peer, request, sizeof request);
        snprintf(response, sizeof response, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(text), text);
        write(peer, response, strlen(response));
        close(peer);
    }
}

static int echo_datagrams(int port) {
    int s = socket(AF_INET, SOCK_DGRAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)}, peer;
    if (bind(s, (void *)&address, sizeof address)) return 1;
    for (;;) {
        char bytes[2048];
        socklen_t length = sizeof peer;
        ssize_t got = recvfrom(s, bytes, sizeof bytes, 0, (void *)&peer, &length);
        if (got >= 0) sendto(s, bytes, got, 0, (void *)&peer, length);
    }
}

static void report(const char *label, int ok) { printf("%s %s\n", label, ok ? "yes" : strerror(errno)); }

static int idle(void) {
    puts("ready");
    fflush(stdout);
    for (;;) pause();
}

static int write_text(const char *path, const char *text) { return write(open(path, O_WRONLY), text, strlen(text)) > 0; }

/* Writes and then reads `mib` MiB, bypassing the page cache. */
static int use_disk(int mib) {
    size_t size = (size_t)mib << 20;
    char *bytes = aligned_alloc(4096, size);
    int file = open("/direct", O_CREAT | O_RDWR | O_DIRECT, 0600);
    return pwrite(file, bytes, size, 0) == size && pread(file, bytes, size, 0) == size;
}

int main(int argc, char **argv) {
    const char *command = argc > 1 ? argv[1] : "";
    int number = argc > 2 ? atoi(argv[2]) : 0;
    if (!strcmp(command, "exit")) return number;
    if (!strcmp(command, "sleep")) { sleep(number); return 0; }
    if (!strcmp(command, "serve")) return serve(number, argc > 3 ? argv[3] : "hello");
    if (!strcmp(command, "udp")) return echo_datagrams(number);
    if (!strcmp(command, "trap")) { /* exits with 40 + n on signal n */
        for (int s = 1; s < 16; s++) if (s != SIGKILL) signal(s, on_signal);
        puts("ready");
        fflush(stdout);
        for (;;) pause();
    }
    if (!strcmp(command, "print")) { /* writes lines to stdout and stderr; the last line has no newline */
        for (int i = 0; i < number; i++) { printf("out %d\n", i); fflush(stdout); fprintf(stderr, "err %d\n", i); }
        printf("rest");
        return 0;
    }
    if (!strcmp(command, "eat")) { /* allocates `number` MiB */
        for (int i = 0; i < number; i++) { char *p = malloc(1 << 20); if (!p) return 9; memset(p, 1, 1 << 20); }
        return 0;
    }
    if (!strcmp(command, "hold")) { /* keeps `number` MiB resident */
        mmap(0, number << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
        return idle();
    }
    if (!strcmp(command, "spin")) { /* uses `number` ms of CPU time, or never stops */
        for (clock_t start = clock(); !number || clock() - start < number * (CLOCKS_PER_SEC / 1000);) {}
        return 0;
    }
    if (!strcmp(command, "disk")) return use_disk(number) ? idle() : 1;
    if (!strcmp(command, "nest")) { /* moves into a child cgroup and delegates a controller to it */
        mkdir("/sys/fs/cgroup/nested", 0755);
        int moved = write_text("/sys/fs/cgroup/nested/cgroup.procs", "0");
        return moved && write_text("/sys/fs/cgroup/cgroup.subtree_control", "+memory") ? idle() : 1;
    }
    if (!strcmp(command, "fork")) { /* prints how many processes it could fork */
        int forked = 0;
        while (forked < number && fork() >= 0) { forked++; if (getpid() != 1) { pause(); } }
        printf("made %d\n", forked);
        return 0;
    }
    if (!strcmp(command, "show")) {
        char cwd[4096], host[256];
        gid_t groups[32];
        int count = getgroups(32, groups);
        gethostname(host, sizeof host);
        printf("uid=%d gid=%d groups=", getuid(), getgid());
        for (int i = 0; i < count; i++) printf("%d,", groups[i]);
        printf(" cwd=%s host=%s pid=%d\n", getcwd(cwd, sizeof cwd), host, getpid());
        for (char **e = environ; *e; e++) printf("env %s\n", *e);
        return 0;
    }
    if (!strcmp(command, "cat")) {
        char bytes[4096];
        int fd = argc > 2 ? open(argv[2], O_RDONLY) : 0;
        ssize_t got;
        if (fd < 0) { perror(argv[2]); return 1; }
        while ((got = read(fd, bytes, sizeof bytes)) > 0) write(1, bytes, got);
        return number;
    }
    if (!strcmp(command, "confined")) {
        report("write", open("/written", O_CREAT | O_WRONLY, 0600) >= 0);
        report("tmp", open("/dev/shm/written", O_CREAT | O_WRONLY, 0600) >= 0);
        report("sysctl", open("/proc/sys/kernel/hostname", O_WRONLY) >= 0);
        report("sethostname", sethostname("x", 1) == 0);
        mknod("/dev/disk", S_IFBLK | 0600, makedev(254, 0));
        report("disk", open("/dev/disk", O_RDONLY) >= 0);
        report("null", open("/dev/null", O_RDWR) >= 0);
        return 0;
    }
    if (!strcmp(command, "open")) {
        report("read", open(argv[2], O_RDONLY) >= 0);
        report("write", open(argv[2], O_RDWR) >= 0);
        return 0;
    }
    if (!strcmp(command, "terminal")) { /* prints the size of its terminal, and again whenever it changes */
        struct winsize size;
        if (ioctl(0, TIOCGWINSZ, &size)) { puts("none"); return 1; }
        sigset_t set;
        sigemptyset(&set);
        sigaddset(&set, SIGWINCH);
        sigprocmask(SIG_BLOCK, &set, 0);
        for (int i = 0, got; i < 2; i++) {
            ioctl(0, TIOCGWINSZ, &size);
            printf("%dx%d\n", size.ws_col, size.ws_row);
            fflush(stdout);
            if (i == 0) sigwait(&set, &got);
        }
        return 3;
    }
    fprintf(stderr, "unknown: %s\n", command);
    return 99;
}
