/* Serves TCP and UDP on COUNT ports from 80. It answers each request with the peer's address and the local port.
 * The TCP request "fill" makes it send until all buffers are full, print the byte count and exit. */
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

static int poller;

static void watch(int fd) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    if (epoll_ctl(poller, EPOLL_CTL_ADD, fd, &event)) exit(2);
}

static int option(int fd, int name) {
    int value = 0;
    socklen_t length = sizeof value;
    getsockopt(fd, SOL_SOCKET, name, &value, &length);
    return value;
}

static void fill(int fd) {
    static char bytes[65536];
    struct pollfd writable = {.fd = fd, .events = POLLOUT};
    long total = 0;
    while (poll(&writable, 1, 200) > 0) {
        ssize_t sent = send(fd, bytes, sizeof bytes, MSG_DONTWAIT);
        if (sent > 0) total += sent;
    }
    printf("%ld\n", total);
    exit(0);
}

static void respond(int fd) {
    char request[64] = {0}, response[64];
    struct sockaddr_in peer, local;
    socklen_t length = sizeof peer;
    int is_stream = option(fd, SO_TYPE) == SOCK_STREAM;
    ssize_t got = recvfrom(fd, request, sizeof request - 1, 0, (void *)&peer, &length);
    if (got <= 0) { if (is_stream) close(fd); return; }
    if (!strcmp(request, "fill")) fill(fd);
    length = sizeof peer;
    if (is_stream) getpeername(fd, (void *)&peer, &length);
    getsockname(fd, (void *)&local, &length);
    int size = sprintf(response, "%s %d", inet_ntoa(peer.sin_addr), ntohs(local.sin_port));
    sendto(fd, response, size, MSG_NOSIGNAL, is_stream ? NULL : (void *)&peer, is_stream ? 0 : length);
}

int main(int argc, char **argv) {
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    poller = epoll_create1(0);
    for (int i = 0; i < 2 * atoi(argv[1]); i++) {
        int fd = socket(AF_INET, i % 2 ? SOCK_DGRAM : SOCK_STREAM, 0);
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80 + i / 2)};
        if (bind(fd, (void *)&address, sizeof address)) return 1;
        listen(fd, 1024);
        watch(fd);
    }
    puts("listening");
    fflush(stdout);
    for (;;) {
        struct epoll_event event;
        if (epoll_wait(poller, &event, 1, -1) != 1) continue;
        if (option(event.data.fd, SO_ACCEPTCONN)) watch(accept(event.data.fd, 0, 0));
        else respond(event.data.fd);
    }
}
