// A preloaded library that adds SLOW_SYNC_MS milliseconds to each sync, as a slower volume would.

#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int slowly(long call, int fd) {
  usleep(1000 * atoi(getenv("SLOW_SYNC_MS")));
  return syscall(call, fd);
}

int fsync(int fd) { return slowly(SYS_fsync, fd); }
int fdatasync(int fd) { return slowly(SYS_fdatasync, fd); }
