// A library for LD_PRELOAD. While the file named by HANG_FILE exists, fsync and fdatasync block for every path that
// contains the text in that file.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int must_hang(int descriptor) {
  char part[256] = "", name[64], path[4096] = "";
  int control = open(getenv("HANG_FILE"), O_RDONLY);
  if (control < 0) return 0;
  ssize_t length = read(control, part, sizeof part - 1);
  close(control);
  snprintf(name, sizeof name, "/proc/self/fd/%d", descriptor);
  return length > 0 && readlink(name, path, sizeof path - 1) > 0 && strstr(path, part) != NULL;
}

static int call_once_released(const char *function, int descriptor) {
  while (must_hang(descriptor)) usleep(20000);
  return ((int (*)(int))dlsym(RTLD_NEXT, function))(descriptor);
}

int fsync(int descriptor) { return call_once_released("fsync", descriptor); }
int fdatasync(int descriptor) { return call_once_released("fdatasync", descriptor); }
