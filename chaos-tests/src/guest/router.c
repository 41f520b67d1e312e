/* A minimal log router that prints each line received over Fluentd's forward protocol, prefixed with its tag. */
#define _GNU_SOURCE
#include "probe.h"
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { PLAIN, LIST, MAP, PEERS = 16, BUFFER_BYTES = 1 << 16 };

/* A MessagePack value: the text of a string, or the number of elements in an array or map. */
struct value { int kind; size_t count, length; const char *text; };

static size_t number(const unsigned char *at, int bytes) {
    size_t sum = 0;
    while (bytes--) sum = sum << 8 | *at++;
    return sum;
}

/* Parses a value without its elements and returns the position after it, or NULL if the input is incomplete. */
static const unsigned char *parse_header(const unsigned char *at, const unsigned char *end, struct value *value) {
    /* Indexed by type byte minus 0xc0: the width of the length field, and the size of fixed-size types. */
    static const unsigned char widths[32] = {
        [0x04] = 1, [0x05] = 2, [0x06] = 4, [0x07] = 1, [0x08] = 2, [0x09] = 4, [0x19] = 1, [0x1a] = 2, [0x1b] = 4,
        [0x1c] = 2, [0x1d] = 4, [0x1e] = 2, [0x1f] = 4};
    static const unsigned char sizes[32] = {
        [0x0a] = 4, [0x0b] = 8, [0x0c] = 1, [0x0d] = 2, [0x0e] = 4, [0x0f] = 8, [0x10] = 1, [0x11] = 2, [0x12] = 4,
        [0x13] = 8, [0x14] = 2, [0x15] = 3, [0x16] = 5, [0x17] = 9, [0x18] = 17};
    *value = (struct value){PLAIN, 0, 0, NULL};
    if (!at || at >= end) return NULL;
    int first = *at++, code = first - 0xc0;
    if (first < 0x80 || first >= 0xe0) return at;
    if (first < 0x90) { value->kind = MAP; value->count = 2 * (first & 15); return at; }
    if (first < 0xa0) { value->kind = LIST; value->count = first & 15; return at; }
    if (first < 0xc0) value->length = first & 31;
    else if (widths[code]) {
        if (end - at < widths[code]) return NULL;
        size_t size = number(at, widths[code]);
        at += widths[code];
        if (code >= 0x1c) {
            value->kind = code >= 0x1e ? MAP : LIST;
            value->count = value->kind == MAP ? 2 * size : size;
            return at;
        }
        /* An extension has an additional type byte. */
        value->length = size + (code >= 0x07 && code <= 0x09);
    } else value->length = sizes[code];
    if ((size_t)(end - at) < value->length) return NULL;
    if (first < 0xc0 || (code >= 0x19 && code <= 0x1b)) value->text = (const char *)at;
    return at + value->length;
}

/* Skips a value and its elements. If `tag` is set, prints each `log` field prefixed with the tag. */
static const unsigned char *parse_value(const unsigned char *at, const unsigned char *end, const struct value *tag) {
    struct value value, part;
    int is_log = 0;
    at = parse_header(at, end, &value);
    for (size_t nth = 0; at && nth < value.count; nth++) {
        if (!parse_header(at, end, &part)) return NULL;
        if (is_log && tag && part.text)
            printf("%.*s: %.*s\n", (int)tag->length, tag->text, (int)part.length, part.text);
        is_log = value.kind == MAP && nth % 2 == 0 && part.text && part.length == 3 && !memcmp(part.text, "log", 3);
        at = parse_value(at, end, tag);
    }
    return at;
}

/* Prints the lines of all complete messages and returns the start of the remaining input. */
static const unsigned char *print_messages(const unsigned char *at, const unsigned char *end) {
    for (const unsigned char *next; (next = parse_value(at, end, NULL)); at = next) {
        struct value message, tag;
        parse_header(parse_header(at, end, &message), end, &tag);
        if (message.kind == LIST && tag.text) parse_value(at, end, &tag);
    }
    return at;
}

static volatile sig_atomic_t is_stopping;

static void on_term(int signal) {
    (void)signal;
    is_stopping = 1;
}

/* Listens on the socket path that ECS uses for log routers. On SIGTERM, drains pending input before it exits. */
int route(void) {
    static unsigned char bytes[PEERS + 1][BUFFER_BYTES];
    size_t buffered[PEERS + 1] = {0};
    struct pollfd fds[PEERS + 1];
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/var/run/fluent.sock"};
    int count = 1, listener = socket(AF_UNIX, SOCK_STREAM, 0);
    signal(SIGTERM, on_term);
    unlink(address.sun_path);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, PEERS)) {
        perror(address.sun_path);
        return 1;
    }
    fds[0] = (struct pollfd){.fd = listener, .events = POLLIN};
    puts("ready");
    for (;;) {
        fflush(stdout);
        int ready = poll(fds, count, 200);
        if (ready == 0 && is_stopping) return 0;
        for (int peer = 1; ready > 0 && peer < count; peer++) {
            if (!fds[peer].revents) continue;
            unsigned char *from = bytes[peer];
            ssize_t got = read(fds[peer].fd, from + buffered[peer], BUFFER_BYTES - buffered[peer]);
            if (got <= 0) {
                close(fds[peer].fd);
                fds[peer].fd = -1;
                continue;
            }
            const unsigned char *last = from + buffered[peer] + got, *rest = print_messages(from, last);
            buffered[peer] = last - rest;
            memmove(from, rest, buffered[peer]);
        }
        if (ready > 0 && fds[0].revents && count <= PEERS)
            fds[count++] = (struct pollfd){.fd = accept(listener, NULL, NULL), .events = POLLIN};
    }
}
