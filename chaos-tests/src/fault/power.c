/* Simulates a power loss on the given mount points: writes no longer reach the disk, and unsynced data is lost. */
#include <fcntl.h>
#include <stdio.h>
#include <sys/ioctl.h>

/* EXT4_IOC_SHUTDOWN and the flag that skips the journal flush. Not every host has <linux/ext4.h>. */
#define SHUTDOWN _IOR('X', 125, unsigned)
#define NO_LOG_FLUSH 2

int main(int count, char **paths) {
    for (int i = 1; i < count; i++) {
        unsigned flags = NO_LOG_FLUSH;
        int fd = open(paths[i], O_RDONLY);
        if (fd < 0 || ioctl(fd, SHUTDOWN, &flags)) {
            perror(paths[i]);
            return 1;
        }
    }
    return 0;
}
