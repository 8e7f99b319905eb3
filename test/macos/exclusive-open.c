/* Gives open() the flag O_EXLOCK of macOS, whose bit Linux ignores. See imitate.sh. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <sys/file.h>
#include <unistd.h>

#define O_EXLOCK 0x20

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    int mode = va_arg(rest, int);
    va_end(rest);
    int (*real_open)(const char *, int, ...) = dlsym(RTLD_NEXT, "open64");
    int fd = real_open(path, flags & ~O_EXLOCK, mode);
    if (fd < 0 || !(flags & O_EXLOCK)) return fd;
    if (flock(fd, LOCK_EX | (flags & O_NONBLOCK ? LOCK_NB : 0)) == 0) return fd;
    int error = errno;
    close(fd);
    errno = error;
    return -1;
}
