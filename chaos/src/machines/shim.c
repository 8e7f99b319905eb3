/*
 * A library preloaded (LD_PRELOAD) into an unmodified server to inject disk, clock and network
 * faults without root access. shim.ts compiles it and sets the switches; power-loss.ts reads the
 * journal. Requires 64-bit Linux.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <time.h>
#include <unistd.h>

/* The file CHAOS_SWITCHES, which the test runner changes while the server runs. */
struct switches {
  int64_t hits; /* calls that a switch had an effect on */
  int64_t sync_fails, sync_delay_ms, looks_full, is_full, clock_offset_s;
  uint16_t relay_of_port[65536];
};

/* In the file CHAOS_JOURNAL, followed by old_bytes bytes that the write replaced. */
struct record {
  int64_t inode;
  int64_t position; /* of a write: in the file; of a sync: in the journal, when it began */
  int64_t bytes;    /* 0 = a sync */
  int64_t old_size, old_bytes;
};

static struct switches all_off;
static volatile struct switches *on = &all_off;
static int journal = -1;
static int64_t journal_bytes;
static pthread_mutex_t journal_lock = PTHREAD_MUTEX_INITIALIZER;
static __thread int is_main_thread;

static void need(int condition, const char *what) {
  if (condition) return;
  perror(what);
  abort();
}

__attribute__((constructor)) static void begin(void) {
  const char *path = getenv("CHAOS_SWITCHES");
  if (path == NULL) return;
  is_main_thread = 1;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  int fd = open(path, O_RDWR);
  on = mmap(NULL, sizeof *on, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  need(on != MAP_FAILED, path);
  close(fd);
  if ((path = getenv("CHAOS_JOURNAL")) == NULL) return;
  journal = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  need(journal >= 0, path);
}

static void hit(void) { __sync_fetch_and_add(&on->hits, 1); }

static int fail(int code) {
  hit();
  errno = code;
  return -1;
}

static void note(struct record record, void *old) {
  struct iovec parts[] = {{&record, sizeof record}, {old, record.old_bytes}};
  int64_t bytes = sizeof record + record.old_bytes;
  need(syscall(SYS_writev, journal, parts, 2) == bytes, "chaos: journal");
  journal_bytes += bytes;
}

static void note_write(int fd, const struct stat *file, int64_t position, int64_t bytes) {
  int64_t old_bytes = file->st_size - position;
  old_bytes = old_bytes < 0 ? 0 : old_bytes > bytes ? bytes : old_bytes;
  char *old = calloc(1, old_bytes + 1);
  if (old_bytes > 0 && pread(fd, old, old_bytes, position) < 0) {
    /* It is open for writing only. */
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int reader = open(path, O_RDONLY);
    need(pread(reader, old, old_bytes, position) >= 0, path);
    close(reader);
  }
  note((struct record){file->st_ino, position, bytes, file->st_size, old_bytes}, old);
  free(old);
}

/* position -1 = the current file offset. */
static ssize_t pass_write(int fd, const struct iovec *parts, int count, off_t position) {
  if (position < 0) return syscall(SYS_writev, fd, parts, count);
  return syscall(SYS_pwritev, fd, parts, count, position, 0L);
}

static ssize_t any_write(int fd, const struct iovec *parts, int count, off_t position) {
  struct stat file;
  if ((journal < 0 && !on->is_full) || fd <= STDERR_FILENO || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode))
    return pass_write(fd, parts, count, position);
  int64_t bytes = 0;
  for (int i = 0; i < count; i++) bytes += parts[i].iov_len;

  pthread_mutex_lock(&journal_lock);
  fstat(fd, &file);
  off_t at = fcntl(fd, F_GETFL) & O_APPEND ? file.st_size : position < 0 ? lseek(fd, 0, SEEK_CUR) : position;
  ssize_t result;
  if (on->is_full && at + bytes > file.st_size) {
    result = fail(ENOSPC);
  } else {
    if (journal >= 0 && bytes > 0) note_write(fd, &file, at, bytes);
    result = pass_write(fd, parts, count, position);
  }
  pthread_mutex_unlock(&journal_lock);
  return result;
}

/* A sync covers the writes that completed before it started. */
static int any_sync(long call, int fd) {
  pthread_mutex_lock(&journal_lock);
  int64_t covered = journal_bytes;
  pthread_mutex_unlock(&journal_lock);
  int64_t delay_ms = on->sync_delay_ms;
  if (delay_ms > 0) {
    hit();
    usleep(delay_ms * 1000);
  }
  if (on->sync_fails) return fail(EIO);
  if (syscall(call, fd) != 0) return -1;
  struct stat file;
  if (journal < 0 || fstat(fd, &file) != 0) return 0;
  pthread_mutex_lock(&journal_lock);
  note((struct record){file.st_ino, covered, 0, 0, 0}, NULL);
  pthread_mutex_unlock(&journal_lock);
  return 0;
}

#define ONE(data, bytes) &(struct iovec){(void *)data, bytes}, 1
ssize_t write(int fd, const void *data, size_t bytes) { return any_write(fd, ONE(data, bytes), -1); }
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t at) { return any_write(fd, ONE(data, bytes), at); }
ssize_t pwrite64(int fd, const void *data, size_t bytes, off_t at) { return any_write(fd, ONE(data, bytes), at); }
ssize_t writev(int fd, const struct iovec *parts, int count) { return any_write(fd, parts, count, -1); }
ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t at) { return any_write(fd, parts, count, at); }
ssize_t pwritev64(int fd, const struct iovec *parts, int count, off_t at) { return any_write(fd, parts, count, at); }
int fsync(int fd) { return any_sync(SYS_fsync, fd); }
int fdatasync(int fd) { return any_sync(SYS_fdatasync, fd); }

int statfs64(const char *path, struct statfs64 *usage) {
  if (syscall(SYS_statfs, path, usage) != 0) return -1;
  if (on->looks_full) {
    hit();
    usage->f_bfree = usage->f_bavail = 0;
  }
  return 0;
}

/* A libuv that was built without large-file macros calls this name. The structures are equal. */
int statfs(const char *path, struct statfs *usage) { return statfs64(path, (struct statfs64 *)usage); }

/* Other threads keep the true time: they pass it to the kernel as a wait deadline. */
int gettimeofday(struct timeval *restrict time, void *restrict zone) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  int64_t offset_s = is_main_thread ? on->clock_offset_s : 0;
  if (offset_s != 0) hit();
  *time = (struct timeval){now.tv_sec + offset_s, now.tv_nsec / 1000};
  return 0;
}

/* A connection to another server goes to the relay of that link. */
int connect(int fd, const struct sockaddr *address, socklen_t bytes) {
  if (address->sa_family != AF_INET) return syscall(SYS_connect, fd, address, bytes);
  struct sockaddr_in to = *(const struct sockaddr_in *)address;
  uint16_t relay = on->relay_of_port[ntohs(to.sin_port)];
  if (relay != 0) to.sin_port = htons(relay);
  return syscall(SYS_connect, fd, &to, sizeof to);
}

/* Forces every listener onto loopback, even if the server has no setting for its address. */
int bind(int fd, const struct sockaddr *address, socklen_t bytes) {
  if (address->sa_family != AF_INET) return syscall(SYS_bind, fd, address, bytes);
  struct sockaddr_in at = *(const struct sockaddr_in *)address;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  return syscall(SYS_bind, fd, &at, sizeof at);
}
