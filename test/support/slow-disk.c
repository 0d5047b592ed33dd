// Preloaded into a node to slow down its disk. The file SLOW_DISK_FILE holds the milliseconds that each durable write
// takes. While the number is negative, durable writes hang.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

static void wait_for_disk(void) {
  for (;;) {
    int ms = 0;
    FILE *file = fopen(getenv("SLOW_DISK_FILE"), "re");
    if (file != NULL) {
      if (fscanf(file, "%d", &ms) != 1) ms = -1;
      fclose(file);
    }
    usleep(1000 * (ms < 0 ? 20 : ms));
    if (ms >= 0) return;
  }
}

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

#define SYNC(name)       \
  int name(int fd) {     \
    wait_for_disk();     \
    return NEXT(name)(fd); \
  }

#define WRITE(name, Data, Count)                              \
  ssize_t name(int fd, Data data, Count count, off64_t at) {  \
    if (fcntl(fd, F_GETFL) & O_DSYNC) wait_for_disk();        \
    return NEXT(name)(fd, data, count, at);                   \
  }

SYNC(fsync)
SYNC(fdatasync)
WRITE(pwrite64, const void *, size_t)
WRITE(pwritev, const struct iovec *, int)
WRITE(pwritev64, const struct iovec *, int)
