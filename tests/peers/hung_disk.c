// Preloaded by balancing.py: syncs hang while the file that HANG_FILE names exists.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_when_released(long call, int fd) {
    const char *path = getenv("HANG_FILE");
    while (path && access(path, F_OK) == 0) usleep(50000);
    return syscall(call, fd);
}

int fsync(int fd) { return sync_when_released(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_when_released(SYS_fdatasync, fd); }
