/* The only executable in the test image: a static binary whose first argument selects the command. */
#define _GNU_SOURCE
#include "probe.h"
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <fcntl.h>
#include <poll.h>
#include <resolv.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

static void resized(int signal) { (void)signal; }

static void stop(int signal) {
    (void)signal;
    static const char last[] = "stopping\n";
    if (write(1, last, sizeof last - 1) < 0) _exit(1);
    _exit(0);
}

/* Serves a page that identifies the container. Exits with code 0 on SIGTERM. */
static int serve(int port, const char *version) {
    int listener = socket(AF_INET, SOCK_STREAM, 0), one = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 1;
    signal(SIGTERM, stop);
    signal(SIGPIPE, SIG_IGN);
    printf("serving on %d\n", port);
    fflush(stdout);
    for (;;) {
        char request[4096], name[256] = "", page[512], response[1024];
        int peer = accept(listener, 0, 0);
        if (peer < 0) continue;
        gethostname(name, sizeof name - 1);
        snprintf(page, sizeof page, "hello from %s, version %s\n", name, version);
        int length = snprintf(response, sizeof response, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(page), page);
        if (read(peer, request, sizeof request) > 0 && write(peer, response, length) < 0) perror("write");
        close(peer);
    }
}

/* Answers the requests of one keep-alive connection. /sleep/SECONDS delays the page, /shop/work takes 20 ms of CPU
 * time, and /missing is a 404. */
static void answer(int peer, const char *page) {
    char request[4096], response[1024];
    for (ssize_t got; (got = read(peer, request, sizeof request - 1)) > 0;) {
        int seconds = 0;
        request[got] = 0;
        if (sscanf(request, "GET /sleep/%d", &seconds) == 1) {
            dprintf(1, "sleeping\n");
            sleep(seconds);
            dprintf(1, "awake\n");
        }
        if (!strncmp(request, "GET /shop/work", 14))
            for (clock_t end = clock() + CLOCKS_PER_SEC / 50; clock() < end;) continue;
        const char *status = strncmp(request, "GET /missing", 12) ? "200 OK" : "404 Not Found";
        int length = snprintf(response, sizeof response, "HTTP/1.1 %s\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(page), page);
        if (write(peer, response, length) != length || strstr(request, " HTTP/1.0\r\n")) return;
    }
}

/* Like `serve`, with a process for each connection. SIGTERM ends all of them at once, unless the version is
 * `stubborn`. */
static int web(int port, const char *version) {
    char name[256] = "", page[512];
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 1;
    signal(SIGTERM, strcmp(version, "stubborn") ? stop : SIG_IGN);
    signal(SIGCHLD, SIG_IGN);
    gethostname(name, sizeof name - 1);
    snprintf(page, sizeof page, "hello from %s, version %s\n", name, version);
    dprintf(1, "serving on %d\n", port);
    for (;;) {
        int peer = accept(listener, 0, 0);
        if (peer < 0) continue;
        if (!fork()) {
            close(listener);
            answer(peer, page);
            _exit(0);
        }
        close(peer);
    }
}

/* Prints an environment variable, then numbered lines until it is stopped. */
static int count(const char *variable) {
    signal(SIGTERM, stop);
    if (variable) puts(getenv(variable) ? getenv(variable) : "unset");
    for (int line = 1;; line++) {
        printf("line %d\n", line);
        fflush(stdout);
        usleep(50000);
    }
}

/* Copies standard input to standard output. */
static int cat(void) {
    char bytes[4096];
    for (ssize_t got; (got = read(0, bytes, sizeof bytes)) > 0;)
        if (write(1, bytes, got) != got) return 1;
    return 0;
}

/* Prints the terminal size at start and after each resize, and echoes input. */
static int window(void) {
    char typed[256];
    struct sigaction action = {.sa_handler = resized};
    struct pollfd keys = {.fd = 0, .events = POLLIN};
    sigset_t resize, others;
    sigaction(SIGWINCH, &action, NULL);
    /* SIGWINCH is unblocked only inside ppoll, so no resize is missed. */
    sigemptyset(&resize);
    sigaddset(&resize, SIGWINCH);
    sigprocmask(SIG_BLOCK, &resize, &others);
    for (;;) {
        struct winsize size = {0};
        if (ioctl(0, TIOCGWINSZ, &size)) return 1;
        printf("window %dx%d\n", size.ws_col, size.ws_row);
        fflush(stdout);
        if (ppoll(&keys, 1, NULL, &others) < 0) continue;
        ssize_t got = read(0, typed, sizeof typed);
        if (got <= 0) return 0;
        printf("typed %.*s", (int)got, typed);
    }
}

/* The address and path of an HTTP request. */
struct target {
    struct sockaddr_in address;
    char path[1024];
};

/* Parses a URL, or VARIABLE[/SUFFIX], where the variable holds a URL or a path on the agent's metadata endpoint. */
static int parse_target(const char *location, struct target *target) {
    char name[64] = "", host[64] = "169.254.170.2";
    int port = 80, is_address = !strncmp(location, "http://", 7), read_to = 0;
    int length = is_address ? (int)strlen(location) : (int)strcspn(location, "/");
    snprintf(name, sizeof name, "%.*s", length, location);
    const char *path = is_address ? location : getenv(name);
    if (path && sscanf(path, "http://%63[^:/]%n", host, &read_to) == 1) {
        path += read_to;
        if (*path == ':') port = strtol(path + 1, (char **)&path, 10);
    }
    if (!path || *path != '/') {
        printf("no address in %s\n", name);
        return 0;
    }
    target->address = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(port)};
    inet_aton(host, &target->address.sin_addr);
    snprintf(target->path, sizeof target->path, "%s%s", path, location + length);
    return 1;
}

/* Sends a request and returns the socket, or -1 on failure. Like AWS clients, it retries the connection, because the
 * listener may not be up yet. */
static int request(const struct target *target, const char *method, const char *body) {
    char text[2048], host[64];
    int peer = socket(AF_INET, SOCK_STREAM, 0);
    for (int tries = 0; connect(peer, (void *)&target->address, sizeof target->address); tries++) {
        close(peer);
        if (tries == 50) return -1;
        usleep(100000);
        peer = socket(AF_INET, SOCK_STREAM, 0);
    }
    inet_ntop(AF_INET, &target->address.sin_addr, host, sizeof host);
    int size = snprintf(text, sizeof text, "%s %s HTTP/1.0\r\nHost: %s\r\nContent-Length: %zu\r\n\r\n%s", method, target->path, host,
                        strlen(body), body);
    if (write(peer, text, size) == size) return peer;
    close(peer);
    return -1;
}

/* Reads a response until end of file and closes the socket. */
static void receive(int peer, char *response, int size) {
    int got = 0;
    for (ssize_t more; (more = read(peer, response + got, size - 1 - got)) > 0;) got += more;
    response[got] = 0;
    close(peer);
}

/* Sends a request and prints the response body. */
static int print_response(const char *location, const char *method, const char *body) {
    struct target target;
    char response[65536];
    int peer = parse_target(location, &target) ? request(&target, method, body) : -1;
    if (peer < 0) return 1;
    receive(peer, response, sizeof response);
    const char *separator = strstr(response, "\r\n\r\n");
    puts(separator ? separator + 4 : "no answer");
    return 0;
}

/* For each pair of a URL and a body, sends PUT, or GET if the body is empty. Prints each whole response and a NUL. */
static int exchange(int count, char **pairs) {
    struct target target;
    char response[65536];
    for (; count >= 2; count -= 2, pairs += 2) {
        int peer = parse_target(pairs[0], &target) ? request(&target, *pairs[1] ? "PUT" : "GET", pairs[1]) : -1;
        if (peer < 0) return 1;
        receive(peer, response, sizeof response);
        fwrite(response, 1, strlen(response) + 1, stdout);
    }
    return 0;
}

/* Sends bursts of concurrent requests until one is throttled with HTTP 429. */
int flood(const char *location) {
    struct target target;
    char response[65536];
    int peers[100], count = sizeof peers / sizeof *peers, throttled = 0;
    if (!parse_target(location, &target)) return 1;
    for (int round = 0; round < 50 && !throttled; round++) {
        for (int i = 0; i < count; i++) peers[i] = request(&target, "GET", "");
        for (int i = 0; i < count; i++) {
            if (peers[i] < 0) continue;
            receive(peers[i], response, sizeof response);
            throttled += !strncmp(response, "HTTP/1.0 429 ", 13) || !strncmp(response, "HTTP/1.1 429 ", 13);
        }
    }
    puts(throttled ? "refused" : "never refused");
    return 0;
}

int http_get(const char *location) { return print_response(location, "GET", ""); }

/* Fetches the page of a web server whose name is in /etc/hosts. */
int page(const char *name, const char *port) {
    char line[512], address[64], names[400], url[128];
    FILE *hosts = fopen("/etc/hosts", "r");
    while (hosts && fgets(line, sizeof line, hosts)) {
        if (sscanf(line, "%63s %399[^\n]", address, names) != 2 || strchr(address, ':')) continue;
        for (char *word = strtok(names, " \t"); word; word = strtok(NULL, " \t")) {
            if (strcmp(word, name)) continue;
            snprintf(url, sizeof url, "http://%s:%s/", address, port);
            return http_get(url);
        }
    }
    puts("unknown host");
    return 1;
}

/* Serves HTTP on a port, and spends 10 ms of CPU time on each request. */
static int work(int port) {
    static const char response[] = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    signal(SIGTERM, stop);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 128)) return 1;
    for (;;) {
        char request[4096];
        int client = accept(listener, 0, 0);
        if (read(client, request, sizeof request) > 0) {
            for (clock_t started = clock(); clock() - started < CLOCKS_PER_SEC / 100;) {}
            send(client, response, sizeof response - 1, MSG_NOSIGNAL);
        }
        close(client);
    }
}

/* Resolves a name through the servers in /etc/resolv.conf and prints its addresses. */
static int lookup(const char *name) {
    unsigned char response[4096], *at = response + NS_HFIXEDSZ;
    int length = res_query(name, ns_c_in, ns_t_a, response, sizeof response);
    if (length < NS_HFIXEDSZ) {
        puts("no answer");
        return 1;
    }
    at += dn_skipname(at, response + length) + NS_QFIXEDSZ;
    for (int left = response[6] << 8 | response[7]; left > 0; left--) {
        char text[64];
        at += dn_skipname(at, response + length);
        if ((at[0] << 8 | at[1]) == ns_t_a) puts(inet_ntop(AF_INET, at + 10, text, sizeof text));
        at += 10 + (at[8] << 8 | at[9]);
    }
    return 0;
}

/* Requests a page from a name 20 times per second and prints each result. Like nginx, it keeps the addresses until the
 * second after their TTL and uses them in turn. It never retries. */
static int follow(const char *name, int port) {
    struct in_addr addresses[8];
    int count = 0;
    time_t valid_until = 0;
    signal(SIGTERM, stop);
    for (unsigned turn = 0;; turn++, usleep(50000)) {
        unsigned char response[4096], *at = response + NS_HFIXEDSZ;
        if (time(NULL) > valid_until) {
            int length = res_query(name, ns_c_in, ns_t_a, response, sizeof response);
            count = 0;
            if (length >= NS_HFIXEDSZ) at += dn_skipname(at, response + length) + NS_QFIXEDSZ;
            for (; length >= NS_HFIXEDSZ && count < response[7] && count < 8; at += 14) {
                at += dn_skipname(at, response + length);
                valid_until = time(NULL) + (at[6] << 8 | at[7]);
                memcpy(&addresses[count++], at + 10, 4);
            }
        }
        char page[1024] = "";
        static const char get[] = "GET / HTTP/1.0\r\nHost: test\r\n\r\n";
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
        struct timeval timeout = {.tv_sec = 10};
        int peer = socket(AF_INET, SOCK_STREAM, 0);
        setsockopt(peer, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        if (count) address.sin_addr = addresses[turn % count];
        if (count && !connect(peer, (void *)&address, sizeof address) && write(peer, get, sizeof get - 1) > 0)
            receive(peer, page, sizeof page);
        else
            close(peer);
        const char *body = strstr(page, "hello from");
        if (body) dprintf(1, "%s", body);
        else dprintf(1, "failed at %s: %m: %.12s\n", inet_ntoa(address.sin_addr), page);
    }
}

/* The application of the example stack. A scheduled task prints its job and exits. The page shows the secrets. */
static int shop(void) {
    const char *job = getenv("JOB"), *release = getenv("RELEASE"), *key = getenv("API_KEY");
    const char *password = getenv("DATABASE_PASSWORD");
    char version[200];
    if (job) return printf("finished job %s\n", job) < 0;
    if (!release || !key || !password) return 1;
    snprintf(version, sizeof version, "%s, key %s, password %s", release, key, password);
    return web(8080, version);
}

/* Prints the capacity of the file system of a path in GiB, rounded to the nearest. */
static int capacity(const char *path) {
    struct statvfs status;
    if (statvfs(path, &status)) return 1;
    return printf("capacity %.0f GiB\n", (double)status.f_blocks * status.f_frsize / (1 << 30)) < 0;
}

/* Allocates a file in steps of 1 MiB, until that fails or the file has 2 GiB. */
static int exhaust(const char *path) {
    int file = open(path, O_CREAT | O_WRONLY, 0600), size_mib = 0, error = 0;
    while (size_mib < 2048 && !(error = posix_fallocate(file, (off_t)size_mib << 20, 1 << 20))) size_mib++;
    return printf("allocated %d MiB: %s\n", size_mib, strerror(error)) < 0;
}

int main(int argc, char **argv) {
    const char *command = argc > 1 ? argv[1] : "";
    if (!strcmp(command, "serve")) return serve(argc > 2 ? atoi(argv[2]) : 80, argc > 3 ? argv[3] : "1");
    if (!strcmp(command, "web") && argc > 3) return web(atoi(argv[2]), argv[3]);
    if (!strcmp(command, "shop")) return shop();
    if (!strcmp(command, "capacity") && argc > 2) return capacity(argv[2]);
    if (!strcmp(command, "exhaust") && argc > 2) return exhaust(argv[2]);
    if (!strcmp(command, "work") && argc > 2) return work(atoi(argv[2]));
    if (!strcmp(command, "count")) return count(argc > 2 ? argv[2] : 0);
    if (!strcmp(command, "cat")) return cat();
    if (!strcmp(command, "window")) return window();
    if (!strcmp(command, "ask")) {
        for (int i = 2; i < argc; i++)
            if (http_get(argv[i])) return 1;
        return 0;
    }
    if (!strcmp(command, "exchange")) return exchange(argc - 2, argv + 2);
    if (!strcmp(command, "environment")) {
        extern char **environ;
        for (char **variable = environ; *variable; variable++) puts(*variable);
        return 0;
    }
    if (!strcmp(command, "put") && argc > 3) return print_response(argv[2], "PUT", argv[3]);
    if (!strcmp(command, "plugin") && argc > 2) return plugin(argv[2]);
    if (!strcmp(command, "lookup") && argc > 2) return lookup(argv[2]);
    if (!strcmp(command, "follow") && argc > 3) return follow(argv[2], atoi(argv[3]));
    if (!strcmp(command, "exit")) return argc > 2 ? atoi(argv[2]) : 0;
    if (!strcmp(command, "say")) {
        for (int word = 2; word < argc; word++) puts(argv[word]);
        fputs("said\n", stderr);
        return 0;
    }
    int status = argc > 1 ? probe(argc - 1, argv + 1) : -1;
    if (status >= 0) return status;
    fprintf(stderr, "unknown: %s\n", command);
    return 64;
}
