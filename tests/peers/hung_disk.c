// Preloaded by balancing.py and the soak test: syncs hang while the file that HANG_FILE names
// exists. Each adds a byte to that file, which shows that the fault has struck.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int sync_when_released(long call, int fd) {
    const char *path = getenv("HANG_FILE");
    int file = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;
    if (file >= 0) {
        syscall(SYS_write, file, ".", 1);
        close(file);
    }
    while (path && access(path, F_OK) == 0) usleep(50000);
    return syscall(call, fd);
}

int fsync(int fd) { return sync_when_released(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_when_released(SYS_fdatasync, fd); }
