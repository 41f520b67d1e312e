/* The only executable in the conformance images: a static binary whose first argument selects the command.
 *
 * PID 1 receives only the signals that it handles, so the binary installs a SIGTERM handler. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

extern char **environ;
static int trap_code = 143;
static volatile sig_atomic_t emitted;

static void on_term(int signal) { (void)signal; _exit(trap_code); }
static void on_emit(int signal) { (void)signal; emitted++; }
static void on_resize(int signal) { (void)signal; }

static void set_handler(int signal, void (*handler)(int)) {
    struct sigaction action = {.sa_handler = handler};
    sigaction(signal, &action, NULL);
}

static void print_words(FILE *to, int count, char **words) {
    for (int i = 0; i < count; i++) fprintf(to, "%s%s", i ? " " : "", words[i]);
    fputc('\n', to);
    fflush(to);
}

/* Returns a non-loopback IPv4 address of this network namespace. */
static struct in_addr own_address(void) {
    struct ifaddrs *all = NULL;
    struct in_addr found = {INADDR_ANY};
    getifaddrs(&all);
    for (struct ifaddrs *it = all; it; it = it->ifa_next) {
        struct sockaddr_in *address = (struct sockaddr_in *)it->ifa_addr;
        if (address && address->sin_family == AF_INET && !(it->ifa_flags & IFF_LOOPBACK)) found = address->sin_addr;
    }
    return found;
}

/* Serves `text` over HTTP on `port`. `at` is the address to bind: empty for all, or "own" for a non-loopback one. */
static int serve(int port, const char *text, const char *at) {
    int one = 1, listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {INADDR_ANY}};
    if (!strcmp(at, "own")) address.sin_addr = own_address();
    else if (*at) inet_aton(at, &address.sin_addr);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) {
        perror("serve");
        return 98;
    }
    printf("ready\n");
    fflush(stdout);
    for (;;) {
        char request[2048];
        int peer = accept(listener, NULL, NULL);
        if (peer < 0) continue;
        if (read(peer, request, sizeof request) > 0)
            dprintf(peer, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(text), text);
        shutdown(peer, SHUT_WR);
        while (read(peer, request, sizeof request) > 0) {}
        close(peer);
    }
}

/* Allocates `mib` MiB and writes to it, so that it is resident. */
static int use_memory(int mib) {
    for (int i = 0; i < mib; i++) {
        char *block = malloc(1 << 20);
        if (!block) return 12;
        memset(block, i | 1, 1 << 20);
    }
    return 0;
}

/* Starts up to `count` idle children and prints how many started. They exit with the container's PID 1. */
static int start_children(int count) {
    int started = 0;
    for (int i = 0; i < count; i++) {
        pid_t child = fork();
        if (child == 0) { pause(); _exit(0); }
        if (child > 0) started++;
    }
    printf("%d\n", started);
    fflush(stdout);
    return 0;
}

static int list_interfaces(void) {
    struct if_nameindex *all = if_nameindex();
    for (struct if_nameindex *it = all; it && it->if_index; it++) printf("%s\n", it->if_name);
    return 0;
}

/* Prints the terminal size at start and after each resize. */
static int terminal(void) {
    sigset_t resize, old;
    sigemptyset(&resize);
    sigaddset(&resize, SIGWINCH);
    sigprocmask(SIG_BLOCK, &resize, &old);
    set_handler(SIGWINCH, on_resize);
    for (;;) {
        struct winsize size = {0};
        if (!isatty(0) || ioctl(0, TIOCGWINSZ, &size)) { printf("no terminal\n"); return 1; }
        printf("size %dx%d\n", size.ws_col, size.ws_row);
        fflush(stdout);
        sigsuspend(&old);
    }
}

/* Writes a line for every SIGUSR1. */
static void emit(void) {
    sigset_t mask, old;
    sigemptyset(&mask);
    sigaddset(&mask, SIGUSR1);
    sigprocmask(SIG_BLOCK, &mask, &old);
    set_handler(SIGUSR1, on_emit);
    printf("ready\n");
    fflush(stdout);
    for (int printed = 0;;) {
        while (printed < emitted) { printf("line %d\n", ++printed); fflush(stdout); }
        sigsuspend(&old);
    }
}

static int copy_input(void) {
    char bytes[4096];
    for (ssize_t n; (n = read(0, bytes, sizeof bytes)) > 0;)
        if (write(1, bytes, n) != n) return 1;
    return 0;
}

int main(int argc, char **argv) {
    const char *command = argc > 1 ? argv[1] : "";
    const char *first = argc > 2 ? argv[2] : "";
    set_handler(SIGTERM, on_term);
    if (!strcmp(command, "exit")) return atoi(first);
    if (!strcmp(command, "sleep")) { usleep(atof(first) * 1e6); return 0; }
    if (!strcmp(command, "echo")) { print_words(stdout, argc - 2, argv + 2); return 0; }
    if (!strcmp(command, "err")) { print_words(stderr, argc - 2, argv + 2); return 0; }
    if (!strcmp(command, "both")) {
        fprintf(stdout, "to stdout\n"); fflush(stdout);
        fprintf(stderr, "to stderr\n");
        return 0;
    }
    if (!strcmp(command, "lines")) { for (int i = 1; i <= atoi(first); i++) printf("line %d\n", i); return 0; }
    if (!strcmp(command, "long")) { for (int i = 0; i < atoi(first); i++) putchar('a' + i % 26); putchar('\n'); return 0; }
    if (!strcmp(command, "serve")) return serve(atoi(first), argc > 3 ? argv[3] : "hello", argc > 4 ? argv[4] : "");
    if (!strcmp(command, "trap")) { trap_code = atoi(first); printf("ready\n"); fflush(stdout); for (;;) pause(); }
    if (!strcmp(command, "stubborn")) { signal(SIGTERM, SIG_IGN); printf("ready\n"); fflush(stdout); for (;;) pause(); }
    if (!strcmp(command, "emit")) emit();
    if (!strcmp(command, "alloc")) return use_memory(atoi(first));
    if (!strcmp(command, "children")) return start_children(atoi(first));
    if (!strcmp(command, "interfaces")) return list_interfaces();
    if (!strcmp(command, "terminal")) return terminal();
    if (!strcmp(command, "cat")) return copy_input();
    if (!strcmp(command, "env")) { for (char **it = environ; *it; it++) printf("%s\n", *it); return 0; }
    if (!strcmp(command, "id")) { printf("%d:%d\n", getuid(), getgid()); return 0; }
    if (!strcmp(command, "args")) { for (int i = 1; i < argc; i++) printf("[%s]", argv[i]); printf("\n"); return 0; }
    if (!strcmp(command, "pwd")) { char path[256]; printf("%s\n", getcwd(path, sizeof path)); return 0; }
    if (!strcmp(command, "hostname")) { char name[256]; gethostname(name, sizeof name); printf("%s\n", name); return 0; }
    if (!strcmp(command, "write")) {
        int file = open(first, O_CREAT | O_WRONLY, 0644);
        printf("%s\n", file < 0 ? strerror(errno) : "written");
        return file < 0;
    }
    if (!strcmp(command, "again")) {
        int is_first = access(first, F_OK) != 0;
        trap_code = 4;
        printf("%s\n", is_first ? "first time" : "again");
        fflush(stdout);
        if (is_first) return open(first, O_CREAT | O_WRONLY, 0644) >= 0 ? 3 : 1;
        for (;;) pause();
    }
    if (!strcmp(command, "exists")) { printf("%s\n", access(first, F_OK) ? "no" : "yes"); return 0; }
    fprintf(stderr, "unknown command %s\n", command);
    return 64;
}
