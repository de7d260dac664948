// Serves FILE from memory through FUSE, with the limits of a cloud volume; see volume.py.
//
//     volume FILE BYTES OPERATIONS_PER_SECOND BYTES_PER_SECOND LATENCY_SECONDS
//
// Operations are admitted in order, and their latencies overlap. A completed write counts as
// durable, so a flush is free.
#define _GNU_SOURCE
#define FUSE_USE_VERSION 35
#include <errno.h>
#include <fuse_lowlevel.h>
#include <math.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

#define OPERATION_BYTES (256 << 10) // larger requests count as several operations
#define BURST 0.02                  // seconds of unused capacity that can be spent at once
#define DEPTH 64
#define BLOCK 4096

struct pending {
    fuse_req_t request;
    char *read; // NULL for a write
    size_t length;
    double due;
};

static struct pending queue[DEPTH];
static size_t head, tail, size;
static double operation_rate, byte_rate, latency;
static char **blocks; // NULL if all zeros
static char *spare;   // a list of discarded blocks: new memory would cost page faults
static int device;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void admit(fuse_req_t request, char *read, size_t length) {
    static double operations_until, bytes_until;
    double at = now(), operations = ceil((double)length / OPERATION_BYTES);
    operations_until = fmax(operations_until, at - BURST) + operations / operation_rate;
    bytes_until = fmax(bytes_until, at - BURST) + length / byte_rate;
    double due = fmax(at, fmax(operations_until, bytes_until)) + latency;
    queue[tail++ % DEPTH] = (struct pending){request, read, length, due};
}

static int refuses(fuse_req_t request, size_t offset, size_t length) {
    int is_bad = offset > size || length > size - offset || (offset | length) % BLOCK;
    if (is_bad) fuse_reply_err(request, EINVAL);
    return is_bad;
}

static char *allocate(size_t length) {
    char *bytes = calloc(1, length);
    if (!bytes) raise(SIGTERM);
    return bytes;
}

static void on_init(void *, struct fuse_conn_info *connection) {
    connection->max_background = connection->congestion_threshold = DEPTH;
}

static void on_getattr(fuse_req_t request, fuse_ino_t, struct fuse_file_info *) {
    struct stat status = {.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = size};
    fuse_reply_attr(request, &status, 1e9);
}

static void on_open(fuse_req_t request, fuse_ino_t, struct fuse_file_info *file) {
    file->direct_io = 1;
    fuse_reply_open(request, file);
}

static void on_read(fuse_req_t request, fuse_ino_t, size_t length, off_t offset,
                    struct fuse_file_info *) {
    if (refuses(request, offset, length)) return;
    char *bytes = allocate(length), **block = blocks + offset / BLOCK;
    admit(request, bytes, length);
    for (size_t at = 0; at < length; at += BLOCK, block++)
        if (*block) memcpy(bytes + at, *block, BLOCK);
}

static void on_write(fuse_req_t request, fuse_ino_t, const char *bytes, size_t length,
                     off_t offset, struct fuse_file_info *) {
    if (refuses(request, offset, length)) return;
    admit(request, NULL, length);
    char **block = blocks + offset / BLOCK;
    for (size_t at = 0; at < length; at += BLOCK, block++) {
        if (!*block && spare) *block = spare, spare = *(char **)spare;
        if (!*block) *block = allocate(BLOCK);
        memcpy(*block, bytes + at, BLOCK);
    }
}

// The loop device discards and zeroes with this.
static void on_fallocate(fuse_req_t request, fuse_ino_t, int, off_t offset, off_t length,
                         struct fuse_file_info *) {
    if (refuses(request, offset, length)) return;
    for (char **block = blocks + offset / BLOCK; length > 0; length -= BLOCK, block++)
        if (*block) *(char **)*block = spare, spare = *block, *block = NULL;
    fuse_reply_err(request, 0);
}

// The last process of a mount namespace unmounts as it exits, which would wait for this server.
static void on_signal(int) {
    close(device);
    _exit(0);
}

static int serve(struct fuse_session *session) {
    struct fuse_buf buffer = {0};
    for (;;) {
        for (; head < tail && queue[head % DEPTH].due <= now(); head++) {
            struct pending *done = &queue[head % DEPTH];
            if (done->read) fuse_reply_buf(done->request, done->read, done->length);
            else fuse_reply_write(done->request, done->length);
            free(done->read);
        }
        double wait = head < tail ? fmax(0, queue[head % DEPTH].due - now()) : 60;
        struct timespec timeout = {wait, fmod(wait, 1) * 1e9};
        struct pollfd ready = {.fd = device, .events = POLLIN};
        if (ppoll(&ready, tail - head < DEPTH, &timeout, NULL) <= 0) continue;
        int received = fuse_session_receive_buf(session, &buffer);
        if (received > 0) fuse_session_process_buf(session, &buffer);
        else if (received != -EINTR) return received < 0;
    }
}

int main(int count, char **words) {
    if (count != 6) return 2;
    size = atoll(words[2]);
    operation_rate = atof(words[3]), byte_rate = atof(words[4]), latency = atof(words[5]);
    blocks = (char **)allocate(size / BLOCK * sizeof *blocks);
    struct fuse_lowlevel_ops calls = {.init = on_init, .getattr = on_getattr, .open = on_open,
                                      .read = on_read, .write = on_write,
                                      .fallocate = on_fallocate};
    struct fuse_args arguments = FUSE_ARGS_INIT(1, words);
    struct fuse_session *session = fuse_session_new(&arguments, &calls, sizeof calls, NULL);
    if (!session || fuse_session_mount(session, words[1])) return 1;
    device = fuse_session_fd(session);
    signal(SIGTERM, on_signal);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    prctl(PR_SET_TIMERSLACK, 1);
    // A real volume does not wait for the CPU.
    sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){1});
    // Allocating memory must not wait for write-back to this volume.
    prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0);
    puts("ready");
    fflush(stdout);
    return serve(session);
}
