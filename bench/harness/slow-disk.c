// Adds DELAY_US microseconds to each call that waits for the disk. `slow-disk.mjs` compiles and preloads this file.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

static long delayed(long result) {
  if (result >= 0) usleep(DELAY_US);
  return result;
}

int fsync(int file) { return delayed(syscall(SYS_fsync, file)); }

int fdatasync(int file) { return delayed(syscall(SYS_fdatasync, file)); }

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t position) {
  bool syncs = fcntl(file, F_GETFL) & O_DSYNC;
  long written = syscall(SYS_pwrite64, file, bytes, length, position);
  return syncs ? delayed(written) : written;
}
