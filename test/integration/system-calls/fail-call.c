// A library for LD_PRELOAD that fails the n-th system call of one kind. The test controls it through a shared
// file (injector.ts), which is mapped into memory so that the library needs no descriptor.

#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum kind { NONE, OPEN, READ, MMAP, WRITE, FSYNC, RENAME, COUNT_ALL };

static struct {
  int kind;
  int error;
  // The call that takes this to zero fails.
  int countdown;
  // After a failed open, every open of any path fails for this long.
  int shortage_ms;
  // With COUNT_ALL nothing fails, and the calls are counted by kind.
  int counts[COUNT_ALL];
  // Only calls whose path matches both strings count.
  char directory[256];
  char part[64];
  char failed_path[256];
} *control;

static _Atomic long long shortage_until_ms;

__attribute__((constructor)) static void map_control(void) {
  int fd = openat(AT_FDCWD, getenv("FAIL_CALL_CONTROL"), O_RDWR);
  void *mapped = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (mapped == MAP_FAILED) abort();
  control = mapped;
  close(fd);
}

static long long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000LL + now.tv_nsec / 1000000;
}

static int is_armed(enum kind kind) {
  return control && (control->kind == COUNT_ALL || (control->kind == (int)kind && control->countdown > 0));
}

static int fails_path(enum kind kind, const char *path) {
  if (kind == OPEN && now_ms() < shortage_until_ms) return errno = EMFILE, 1;
  if (!is_armed(kind) || !strstr(path, control->directory) || !strstr(path, control->part)) return 0;
  if (control->kind == COUNT_ALL) return __atomic_add_fetch(&control->counts[kind], 1, __ATOMIC_SEQ_CST), 0;
  if (__atomic_sub_fetch(&control->countdown, 1, __ATOMIC_SEQ_CST) != 0) return 0;
  strncpy(control->failed_path, path, sizeof control->failed_path - 1);
  shortage_until_ms = now_ms() + control->shortage_ms;
  return errno = control->error, 1;
}

static int fails_fd(enum kind kind, int fd) {
  if (!is_armed(kind)) return 0;
  char link[32], path[256] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && fails_path(kind, path);
}

// Defines `name`, which returns `failure` if `fails` holds and otherwise calls the C library.
#define WRAP(type, name, parameters, arguments, fails, failure) \
  type name parameters {                                        \
    static type(*real) parameters;                              \
    if (!real) real = dlsym(RTLD_NEXT, #name);                  \
    return (fails) ? (failure) : real arguments;                \
  }

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = va_arg(rest, int);
  va_end(rest);
  return fails_path(OPEN, path) ? -1 : openat(AT_FDCWD, path, flags, mode);
}

// Which names a program uses depends on how its libuv was compiled.
int open(const char *path, int flags, ...) __attribute__((alias("open64")));
int __open_2(const char *path, int flags) { return open64(path, flags, 0); }
ssize_t __read_chk(int d, void *b, size_t n, size_t size) { return read(d, b, n); }
ssize_t __pread_chk(int d, void *b, size_t n, off_t o, size_t size) { return pread64(d, b, n, o); }
ssize_t pread(int d, void *b, size_t n, off_t o) { return pread64(d, b, n, o); }
ssize_t pwrite(int d, const void *b, size_t n, off_t o) { return pwrite64(d, b, n, o); }
ssize_t pwritev(int d, const struct iovec *v, int n, off_t o) { return pwritev64(d, v, n, o); }

typedef int (*filter)(const struct dirent64 *);
typedef int (*order)(const struct dirent64 **, const struct dirent64 **);
#undef fread_unlocked

// LevelDB uses stdio, whose own system calls cannot be replaced.
WRAP(FILE *, fopen64, (const char *p, const char *m), (p, m), fails_path(OPEN, p), NULL)
WRAP(DIR *, opendir, (const char *p), (p), fails_path(OPEN, p), NULL)
WRAP(int, scandir64, (const char *p, struct dirent64 ***l, filter f, order o), (p, l, f, o), fails_path(OPEN, p), -1)
WRAP(int, scandir, (const char *p, struct dirent ***l, int (*f)(const struct dirent *),
     int (*o)(const struct dirent **, const struct dirent **)), (p, l, f, o), fails_path(OPEN, p), -1)
WRAP(ssize_t, read, (int d, void *b, size_t n), (d, b, n), fails_fd(READ, d), -1)
WRAP(ssize_t, pread64, (int d, void *b, size_t n, off64_t o), (d, b, n, o), fails_fd(READ, d), -1)
WRAP(size_t, fread_unlocked, (void *b, size_t s, size_t n, FILE *f), (b, s, n, f), fails_fd(READ, fileno(f)), 0)
WRAP(void *, mmap64, (void *a, size_t n, int p, int f, int d, off64_t o), (a, n, p, f, d, o),
     d >= 0 && fails_fd(MMAP, d), MAP_FAILED)
WRAP(ssize_t, write, (int d, const void *b, size_t n), (d, b, n), fails_fd(WRITE, d), -1)
WRAP(ssize_t, pwrite64, (int d, const void *b, size_t n, off64_t o), (d, b, n, o), fails_fd(WRITE, d), -1)
WRAP(ssize_t, writev, (int d, const struct iovec *v, int n), (d, v, n), fails_fd(WRITE, d), -1)
WRAP(ssize_t, pwritev64, (int d, const struct iovec *v, int n, off64_t o), (d, v, n, o), fails_fd(WRITE, d), -1)
WRAP(int, fflush_unlocked, (FILE *f), (f), f && fails_fd(WRITE, fileno(f)), EOF)
WRAP(int, fsync, (int d), (d), fails_fd(FSYNC, d), -1)
WRAP(int, fdatasync, (int d), (d), fails_fd(FSYNC, d), -1)
WRAP(int, rename, (const char *p, const char *to), (p, to), fails_path(RENAME, p), -1)
