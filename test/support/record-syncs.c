// Preloaded into a process to record what a power failure would leave of the directory RECORD_ROOT. After each sync,
// rename, removal and new directory, it appends the whole tree to RECORD_TO/journal, and saves the file that was synced.
// power-failures.ts reads the result. Several processes may record, but not at the same time.
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static ino_t pinned[4096];
static int pinned_count, saved_count;

// The thousand files in `maps` are temporary, and would make the journal huge.
static int is_recorded(const char *path) {
  const char *root = getenv("RECORD_ROOT");
  return strncmp(path, root, strlen(root)) == 0 && strstr(path, "/maps/") == NULL;
}

// An open descriptor prevents the reuse of an inode number.
static void pin(const char *path, ino_t inode) {
  for (int at = 0; at < pinned_count; at++)
    if (pinned[at] == inode) return;
  if (pinned_count == sizeof pinned / sizeof *pinned) abort();
  pinned[pinned_count++] = inode;
  open(path, O_PATH | O_CLOEXEC);
}

// Pins end with their process, so the time of creation distinguishes files for the next process.
static unsigned long id_of(const char *path) {
  struct statx found = {0};
  statx(AT_FDCWD, path, 0, STATX_INO | STATX_BTIME, &found);
  return found.stx_ino * 1000000000 + (found.stx_mask & STATX_BTIME ? found.stx_btime.tv_nsec : 0);
}

static void list(FILE *journal, const char *directory, unsigned long parent) {
  DIR *entries = opendir(directory);
  if (entries == NULL) return;
  for (struct dirent *entry; (entry = readdir(entries)) != NULL;) {
    char path[PATH_MAX];
    struct stat found;
    snprintf(path, sizeof path, "%s/%s", directory, entry->d_name);
    if (entry->d_name[0] == '.' || !is_recorded(path) || stat(path, &found) != 0) continue;
    pin(path, found.st_ino);
    int is_directory = S_ISDIR(found.st_mode);
    unsigned long id = id_of(path);
    if (id == 0) continue;
    fprintf(journal, "entry %lu %lu %d %s\n", parent, id, is_directory, entry->d_name);
    if (is_directory) list(journal, path, id);
  }
  closedir(entries);
}

static void save(FILE *journal, const char *link) {
  char path[PATH_MAX];
  struct stat found;
  stat(link, &found);
  saved_count++;
  snprintf(path, sizeof path, "%s/%d-%d", getenv("RECORD_TO"), getpid(), saved_count);
  if (!S_ISDIR(found.st_mode)) {
    int from = open(link, O_RDONLY), to = open(path, O_WRONLY | O_CREAT, 0600);
    while (sendfile(to, from, NULL, INT_MAX) > 0) continue;
    close(from);
    close(to);
  }
  fprintf(journal, "synced %lu %d-%d\n", id_of(link), getpid(), saved_count);
}

// `synced` is a path of the file or directory that was synced, or NULL.
static void record(const char *synced) {
  char path[PATH_MAX];
  pthread_mutex_lock(&mutex);
  snprintf(path, sizeof path, "%s/journal", getenv("RECORD_TO"));
  FILE *journal = fopen(path, "ae");
  unsigned long root = id_of(getenv("RECORD_ROOT"));
  fprintf(journal, "step %lu\n", root);
  list(journal, getenv("RECORD_ROOT"), root);
  if (synced != NULL) save(journal, synced);
  fclose(journal);
  pthread_mutex_unlock(&mutex);
}

static void record_sync(int fd) {
  char link[64], path[PATH_MAX] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) > 0 && is_recorded(path)) record(link);
}

#define WRAP(Result, name, parameters, arguments, after)                 \
  Result name parameters {                                               \
    Result result = ((__typeof__(&name))dlsym(RTLD_NEXT, #name))arguments; \
    if (result >= 0) after;                                              \
    return result;                                                       \
  }
#define SYNC(name) WRAP(int, name, (int fd), (fd), record_sync(fd))
#define CHANGE(name, parameters, arguments) WRAP(int, name, parameters, arguments, if (is_recorded(path)) record(NULL))
#define WRITE(name, Data, Count)                                                       \
  WRAP(ssize_t, name, (int fd, Data data, Count count, off64_t at), (fd, data, count, at), \
       if (fcntl(fd, F_GETFL) & O_DSYNC) record_sync(fd))

SYNC(fsync)
SYNC(fdatasync)
CHANGE(rename, (const char *from, const char *path), (from, path))
CHANGE(unlink, (const char *path), (path))
CHANGE(rmdir, (const char *path), (path))
CHANGE(mkdir, (const char *path, mode_t mode), (path, mode))
WRITE(pwrite64, const void *, size_t)
WRITE(pwritev, const struct iovec *, int)
WRITE(pwritev64, const struct iovec *, int)
