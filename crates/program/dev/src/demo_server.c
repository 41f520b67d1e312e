/* The web server of the demo image. It serves one page, which shows the container's host name.
 *
 *   demo            serves port 8080 until SIGTERM or SIGINT
 *   demo --version  prints the version, which the build script defines
 *
 * It links no C library, so it runs in an otherwise empty image. The headers supply types and constants only. */
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/utsname.h>

#define PORT 8080
#define ADDRESS "0.0.0.0:8080"
#define REQUEST_BYTES_MAX 65536
#define READ_TIMEOUT_SECONDS 10
#define HAS_RESTORER 0x04000000 /* SA_RESTORER */

/* Each architecture supplies an entry point, which passes the initial stack to start(), and a system call, which
 * returns a negative error number on failure. */
#if defined(__x86_64__)
__asm__(".text\n.globl _start\n_start: mov %rsp, %rdi\n and $-16, %rsp\n call start\n");

static long call(long number, long a, long b, long c, long d, long e) {
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    __asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8) : "rcx", "r11", "memory");
    return number;
}
#elif defined(__aarch64__)
__asm__(".text\n.globl _start\n_start: mov x0, sp\n bl start\n");

static long call(long number, long a, long b, long c, long d, long e) {
    register long x8 __asm__("x8") = number;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    __asm__ volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4) : "memory");
    return x0;
}
#else
#error "the demo server supports x86_64 and aarch64"
#endif

static int starts_with(const char *text, const char *prefix) {
    while (*prefix)
        if (*text++ != *prefix++) return 0;
    return 1;
}

static long length(const char *text) {
    long count = 0;
    while (text[count]) count++;
    return count;
}

static void print(long fd, const char *text) { call(SYS_write, fd, (long)text, length(text), 0, 0); }

static void print_number(long fd, long number) {
    if (number >= 10) print_number(fd, number / 10);
    print(fd, (char[]){'0' + number % 10, 0});
}

static _Noreturn void quit(long status) {
    for (;;) call(SYS_exit, status, 0, 0, 0, 0);
}

static _Noreturn void fail(const char *message) {
    print(2, message);
    quit(1);
}

static void stop(int signal __attribute__((unused))) { quit(0); }

static void set_handler(int signal, void (*handler)(int)) {
    /* The kernel's struct sigaction. x86_64 requires the flag even for a handler that never returns. */
    struct {
        void (*handler)(int);
        unsigned long flags, restorer, mask;
    } action = {handler, HAS_RESTORER, 0, 0};
    call(SYS_rt_sigaction, signal, (long)&action, 0, sizeof action.mask, 0);
}

/* Returns the request once its headers are complete, or null if they are too long or do not arrive. */
static const char *read_request(long client) {
    static char request[REQUEST_BYTES_MAX + 1];
    struct timeval timeout = {READ_TIMEOUT_SECONDS, 0};
    call(SYS_setsockopt, client, SOL_SOCKET, SO_RCVTIMEO, (long)&timeout, sizeof timeout);

    for (long size = 0, scanned = 0;;) {
        long count = call(SYS_read, client, (long)(request + size), REQUEST_BYTES_MAX - size, 0, 0);
        if (count <= 0) return 0;

        for (size += count; scanned + 4 <= size; scanned++)
            if (starts_with(request + scanned, "\r\n\r\n")) return request;
    }
}

static void respond(long client, const char *request) {
    int is_head = starts_with(request, "HEAD / ") || starts_with(request, "HEAD /?");
    if (!is_head && !starts_with(request, "GET / ") && !starts_with(request, "GET /?")) {
        print(client, "HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
        return;
    }

    static struct utsname host;
    call(SYS_uname, (long)&host, 0, 0, 0, 0);
    const char *opening = "<!doctype html><title>Barque</title><h1>Hello from ";
    const char *closing = "</h1><p>A task of the service demo.</p>\n";

    print(client, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: text/html; charset=utf-8\r\nContent-Length: ");
    print_number(client, length(opening) + length(host.nodename) + length(closing));
    print(client, "\r\n\r\n");
    if (is_head) return;

    print(client, opening);
    print(client, host.nodename);
    print(client, closing);
}

static long open_listener(void) {
    static const struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = __builtin_bswap16(PORT)};
    static const int enabled = 1;

    long listener = call(SYS_socket, AF_INET, SOCK_STREAM, 0, 0, 0);
    call(SYS_setsockopt, listener, SOL_SOCKET, SO_REUSEADDR, (long)&enabled, sizeof enabled);
    if (call(SYS_bind, listener, (long)&address, sizeof address, 0, 0) || call(SYS_listen, listener, SOMAXCONN, 0, 0, 0))
        fail("failed to listen on " ADDRESS ": check whether the port is in use\n");
    return listener;
}

__attribute__((used)) void start(char **stack) {
    /* The stack holds the argument count, the program's name and then the arguments. */
    const char *argument = stack[2];
    if (argument) {
        if (!starts_with(argument, "--version")) fail("usage: demo [--version]\n");
        print(1, "barque demo " VERSION "\n");
        quit(0);
    }

    /* The first process of a container receives only the signals that it handles. */
    set_handler(SIGTERM, stop);
    set_handler(SIGINT, stop);
    set_handler(SIGCHLD, SIG_IGN);

    long listener = open_listener();
    print(1, "serving on " ADDRESS "\n");

    for (;;) {
        long client = call(SYS_accept, listener, 0, 0, 0, 0);
        if (client < 0) continue;

        /* Each connection gets a process, so that a browser's idle connection delays no other client. */
        if (call(SYS_clone, SIGCHLD, 0, 0, 0, 0) == 0) {
            const char *request = read_request(client);
            if (request) respond(client, request);
            quit(0);
        }
        call(SYS_close, client, 0, 0, 0, 0);
    }
}
