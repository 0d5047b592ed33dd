// Preloaded into a process to make every file lock fail, as on an NFS mount whose lock manager is unavailable.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>

#define WITHOUT_LOCKS(name)                                                         \
  int name(int fd, int command, ...) {                                              \
    va_list rest;                                                                   \
    va_start(rest, command);                                                        \
    void *argument = va_arg(rest, void *);                                          \
    va_end(rest);                                                                   \
    if (command == F_SETLK) return errno = ENOLCK, -1;                              \
    return ((int (*)(int, int, ...))dlsym(RTLD_NEXT, #name))(fd, command, argument); \
  }

WITHOUT_LOCKS(fcntl)
WITHOUT_LOCKS(fcntl64)
