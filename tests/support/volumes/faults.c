// A preloaded library that injects faults into file operations; see injected_faults.ts.
// The file named by KAAS_TEST_FAULTS holds the current fault: one letter, then a part of the paths that it hits.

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
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

enum kind { LOOKUP, READ, CHANGE, WRITE, SYNC, LOCK, CLOSE };

static const char *volatile fault = "";

__attribute__((constructor)) static void map_fault(void) {
  int fd = open(getenv("KAAS_TEST_FAULTS"), O_RDONLY);
  fault = mmap(NULL, 4096, PROT_READ, MAP_SHARED, fd, 0);
  close(fd);
}

static int hits(char letter, const char *path) {
  return fault[0] == letter && strstr(path, fault + 1);
}

// Waits as the fault says. Returns nonzero, with errno set, if the operation must fail.
static int fails(enum kind kind, const char *path) {
  while (kind == CLOSE && hits('c', path)) usleep(20000);
  if (kind == CLOSE) return 0;
  while (hits('h', path) || ((kind == WRITE || kind == SYNC) && hits('w', path))) usleep(20000);
  while (kind == LOOKUP && hits('n', path)) usleep(20000);
  if (kind == SYNC && hits('s', path)) usleep(200000);
  if ((kind == CHANGE || kind == WRITE) && hits('r', path)) return errno = EROFS;
  if (kind == LOCK && hits('l', path)) return errno = ENOLCK;
  return 0;
}

static int fails_on(enum kind kind, int fd) {
  if (!fault[0]) return 0;
  char link[32], path[4096] = "";
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && fails(kind, path);
}

#define REAL(name) ({ static typeof(name) *real; real ? real : (real = dlsym(RTLD_NEXT, #name)); })

int open64(const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  int mode = flags & O_CREAT ? va_arg(rest, int) : 0;
  va_end(rest);
  return fails(flags & O_ACCMODE ? CHANGE : LOOKUP, path) ? -1 : REAL(open64)(path, flags, mode);
}

int statx(int fd, const char *path, int flags, unsigned mask, struct statx *into) {
  if (path && (path[0] ? fails(LOOKUP, path) : fails_on(LOOKUP, fd))) return -1;
  return REAL(statx)(fd, path, flags, mask, into);
}

int statfs64(const char *path, struct statfs64 *into) {
  if (fails(LOOKUP, path) || REAL(statfs64)(path, into)) return -1;
  if (hits('q', path)) into->f_bavail = into->f_bfree = into->f_blocks = 1 << 30;
  return 0;
}

int statfs(const char *path, struct statfs *into) { return statfs64(path, (struct statfs64 *)into); }
char *realpath(const char *path, char *into) {
  while (hits('n', path)) usleep(20000);
  return REAL(realpath)(path, into);
}

int access(const char *path, int mode) { return fails(LOOKUP, path) ? -1 : REAL(access)(path, mode); }
DIR *opendir(const char *path) { return fails(LOOKUP, path) ? NULL : REAL(opendir)(path); }
int mkdir(const char *path, mode_t mode) { return fails(CHANGE, path) ? -1 : REAL(mkdir)(path, mode); }
int rename(const char *from, const char *to) { return fails(CHANGE, from) ? -1 : REAL(rename)(from, to); }
int unlink(const char *path) { return fails(CHANGE, path) ? -1 : REAL(unlink)(path); }
ssize_t read(int fd, void *into, size_t n) { return fails_on(READ, fd) ? -1 : REAL(read)(fd, into, n); }
ssize_t write(int fd, const void *from, size_t n) { return fails_on(WRITE, fd) ? -1 : REAL(write)(fd, from, n); }
int close(int fd) { return fails_on(CLOSE, fd) ? -1 : REAL(close)(fd); }
int fsync(int fd) { return fails_on(SYNC, fd) ? -1 : REAL(fsync)(fd); }
int fdatasync(int fd) { return fails_on(SYNC, fd) ? -1 : REAL(fdatasync)(fd); }
int flock(int fd, int operation) { return fails_on(LOCK, fd) ? -1 : REAL(flock)(fd, operation); }
