/* A Docker volume plugin. Each volume is a directory whose file `greeting` holds the volume option of that name. */
#define _GNU_SOURCE
#include "probe.h"
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static const char root[] = "/volumes";

/* Copies a string member out of a JSON document. The value must not contain quotes. */
static void member(const char *document, const char *name, char *text, int size) {
    char start[64];
    int length = snprintf(start, sizeof start, "\"%s\":\"", name);
    const char *at = strstr(document, start);
    snprintf(text, size, "%.*s", at ? (int)strcspn(at + length, "\"") : 0, at ? at + length : "");
}

static void create_volume(const char *path, const char *greeting) {
    char file[1200];
    mkdir(path, 0755);
    snprintf(file, sizeof file, "%s/greeting", path);
    FILE *written = fopen(file, "w");
    if (written) { fprintf(written, "%s\n", greeting); fclose(written); }
}

static void remove_all(const char *path) {
    char file[1500];
    DIR *directory = opendir(path);
    for (struct dirent *entry; directory && (entry = readdir(directory));) {
        snprintf(file, sizeof file, "%s/%s", path, entry->d_name);
        unlink(file);
    }
    if (directory) closedir(directory);
    rmdir(path);
}

static void list(char *response, int size) {
    int length = snprintf(response, size, "{\"Volumes\":[");
    DIR *directory = opendir(root);
    for (struct dirent *entry; directory && (entry = readdir(directory));)
        if (entry->d_name[0] != '.')
            length += snprintf(response + length, size - length, "%s{\"Name\":\"%s\",\"Mountpoint\":\"%s/%s\"}",
                               response[length - 1] == '[' ? "" : ",", entry->d_name, root, entry->d_name);
    if (directory) closedir(directory);
    snprintf(response + length, size - length, "]}");
}

/* Builds the response to a call of Docker's plugin protocol. */
static void handle_call(const char *call, const char *document, char *response, int size) {
    char name[256], greeting[256], path[1024];
    member(document, "Name", name, sizeof name);
    member(document, "greeting", greeting, sizeof greeting);
    snprintf(path, sizeof path, "%s/%s", root, name);
    int exists = *name && !access(path, F_OK);
    snprintf(response, size, "{}");
    if (!strcmp(call, "Plugin.Activate")) snprintf(response, size, "{\"Implements\":[\"VolumeDriver\"]}");
    if (!strcmp(call, "VolumeDriver.Capabilities")) snprintf(response, size, "{\"Capabilities\":{\"Scope\":\"local\"}}");
    if (!strcmp(call, "VolumeDriver.List")) list(response, size);
    if (!strcmp(call, "VolumeDriver.Create")) create_volume(path, greeting);
    if (!strcmp(call, "VolumeDriver.Remove") && exists) remove_all(path);
    if (!strcmp(call, "VolumeDriver.Path") || !strcmp(call, "VolumeDriver.Mount")) snprintf(response, size, "{\"Mountpoint\":\"%s\"}", path);
    if (!strcmp(call, "VolumeDriver.Get"))
        snprintf(response, size, exists ? "{\"Volume\":{\"Name\":\"%s\",\"Mountpoint\":\"%s\"}}" : "{\"Err\":\"there is no volume %s\"}", name, path);
}

/* Reads a request, including its body. */
static void receive(int peer, char *request, int size) {
    int got = 0;
    for (ssize_t more; got < size - 1 && (more = read(peer, request + got, size - 1 - got)) > 0;) {
        request[got += more] = 0;
        const char *length = strcasestr(request, "content-length:"), *body = strstr(request, "\r\n\r\n");
        if (body && got >= body + 4 - request + (length && length < body ? atoi(length + 15) : 0)) return;
    }
}

int plugin(const char *path) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    unlink(path);
    mkdir(root, 0755);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 16)) return 1;
    for (;;) {
        static char request[65536], response[65536];
        char call[64] = "", head[256];
        int peer = accept(listener, 0, 0);
        if (peer < 0) continue;
        receive(peer, request, sizeof request);
        const char *body = strstr(request, "\r\n\r\n");
        sscanf(request, "POST /%63s", call);
        handle_call(call, body ? body : "", response, sizeof response);
        int length = snprintf(head, sizeof head, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n", strlen(response));
        if (write(peer, head, length) < 0 || write(peer, response, strlen(response)) < 0) perror("write");
        close(peer);
    }
}
