/*
 * The symbols that the binary of rocksdb-native needs, and that glibc 2.28 and the libstdc++ of
 * GCC 8 lack (ADR 0082). The dynamic loader searches the libraries of Node.js first, so a system
 * that has one of these symbols uses its own.
 *
 * After a change, run build.sh and commit the libraries.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_SECOND 1000000000L

/* glibc 2.32. Zero means that the process may have several threads. */
char __libc_single_threaded = 0;

/* glibc 2.30. */
pid_t gettid(void) { return syscall(SYS_gettid); }

/* glibc 2.33. On x64 and arm64, the kernel's structure is that of glibc. */
int stat(const char *path, struct stat *result) {
  return syscall(SYS_newfstatat, AT_FDCWD, path, result, 0);
}

int fstat(int file, struct stat *result) { return syscall(SYS_fstat, file, result); }

/* glibc 2.30. Waits by the system clock, as libstdc++ does when it is built for an older glibc. */
int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock,
                           const struct timespec *deadline) {
  struct timespec now, end;
  clock_gettime(clock, &now);
  clock_gettime(CLOCK_REALTIME, &end);
  /* The borrowed second keeps the nanoseconds positive. */
  long ns = end.tv_nsec + deadline->tv_nsec - now.tv_nsec + NS_PER_SECOND;
  end.tv_sec += deadline->tv_sec - now.tv_sec - 1 + ns / NS_PER_SECOND;
  end.tv_nsec = ns % NS_PER_SECOND;
  return pthread_cond_timedwait(condition, mutex, &end);
}

/* The C++ functions have their mangled names. A member function takes its object first. */

#define STRING "_ZNSt7__cxx1112basic_stringIcSt11char_traitsIcESaIcEE"
#define STRINGSTREAM "_ZNSt7__cxx1118basic_stringstreamIcSt11char_traitsIcESaIcEE"
#define OSTRINGSTREAM "_ZNSt7__cxx1119basic_ostringstreamIcSt11char_traitsIcESaIcEE"

enum { IOS_IN = 8, IOS_OUT = 16 };

/* GCC 9: the default constructors. Before, the mode was a default argument. */
void stringstream_with_mode(void *self, int mode) __asm__(STRINGSTREAM "C1ESt13_Ios_Openmode");
void stringstream(void *self) __asm__(STRINGSTREAM "C1Ev");
void stringstream(void *self) { stringstream_with_mode(self, IOS_IN | IOS_OUT); }

void ostringstream_with_mode(void *self, int mode) __asm__(OSTRINGSTREAM "C1ESt13_Ios_Openmode");
void ostringstream(void *self) __asm__(OSTRINGSTREAM "C1Ev");
void ostringstream(void *self) { ostringstream_with_mode(self, IOS_OUT); }

/* GCC 11: std::string::reserve(). Before, the size was a default argument. */
void reserve_size(void *self, size_t size) __asm__(STRING "7reserveEm");
void reserve(void *self) __asm__(STRING "7reserveEv");
void reserve(void *self) { reserve_size(self, 0); }

/* GCC 11: throws std::bad_array_new_length. Before, an allocator threw its base class. */
void throw_bad_alloc(void) __asm__("_ZSt17__throw_bad_allocv");
void throw_bad_array_new_length(void) __asm__("_ZSt28__throw_bad_array_new_lengthv");
void throw_bad_array_new_length(void) { throw_bad_alloc(); }

/* GCC 9: whether a std::type_info describes std::_Sp_make_shared_tag. */
struct type_info {
  const void *virtual_table;
  const char *name;
};
_Bool is_make_shared_tag(const struct type_info *type) __asm__(
    "_ZNSt19_Sp_make_shared_tag5_S_eqERKSt9type_info");
_Bool is_make_shared_tag(const struct type_info *type) {
  return strcmp(type->name, "St19_Sp_make_shared_tag") == 0;
}
