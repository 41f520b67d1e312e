/* Prints everything that a process can observe about the file trees given as arguments, one line per file. */
#define _GNU_SOURCE
#include <ftw.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

/* Every timestamp in the test images is earlier, so a later one is the time of unpacking. */
#define RECENT 1700000000

static void print_escaped(const char *bytes, ssize_t length) {
    for (ssize_t i = 0; i < length; i++) printf(bytes[i] > ' ' && bytes[i] < 127 ? "%c" : "\\x%02x", bytes[i] & 255);
}

static void print_contents(const char *path) {
    FILE *file = fopen(path, "r");
    unsigned hash = 0, size = 0;
    for (int byte; file && (byte = getc(file)) != EOF; size++) hash = hash * 31 + byte + 1;
    printf(" size=%u hash=%x", size, hash);
    if (file) fclose(file);
}

static int print_file(const char *path, const struct stat *stat, int kind, struct FTW *walk) {
    char names[4096], value[4096];
    print_escaped(path, strlen(path));
    if (kind == FTW_NS) return puts(" missing") < 0;
    printf(" %o %u:%u", stat->st_mode, stat->st_uid, stat->st_gid);
    if (stat->st_mtime > RECENT) printf(" recent");
    else printf(" %ld.%09ld", stat->st_mtime, stat->st_mtim.tv_nsec);
    if (!S_ISDIR(stat->st_mode)) printf(" links=%lu", (unsigned long)stat->st_nlink);
    if (S_ISREG(stat->st_mode)) print_contents(path);
    if (stat->st_rdev) printf(" device=%u:%u", major(stat->st_rdev), minor(stat->st_rdev));
    if (S_ISLNK(stat->st_mode)) {
        printf(" -> ");
        print_escaped(value, readlink(path, value, sizeof value));
    }
    putchar('\n');
    ssize_t length = llistxattr(path, names, sizeof names);
    for (char *name = names; name < names + length; name += strlen(name) + 1) {
        print_escaped(path, strlen(path));
        printf(" %s=", name);
        print_escaped(value, lgetxattr(path, name, value, sizeof value));
        putchar('\n');
    }
    return 0;
}

int main(int argc, char **argv) {
    char line[256];
    FILE *status = fopen("/proc/self/status", "r");
    while (fgets(line, sizeof line, status))
        if (!strncmp(line, "CapEff", 6)) fputs(line, stdout);
    for (int i = 1; i < argc; i++)
        if (nftw(argv[i], print_file, 16, FTW_PHYS)) return 1;
    return 0;
}
