// A preloaded library for slow-disk.ts. While the file named by EVICT_TABLES_WHILE exists, it removes the LevelDB
// tables of its own process from the page cache. That must happen inside the process, because LevelDB memory-maps
// its tables and posix_fadvise skips mapped pages.

#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { interval_us = 200000 };

static void evict_tables(void) {
  FILE *maps = fopen("/proc/self/maps", "r");
  char line[4096];
  while (maps != NULL && fgets(line, sizeof line, maps) != NULL) {
    unsigned long start, end;
    char *path = strchr(line, '/');
    if (path == NULL || strstr(path, ".ldb\n") == NULL || sscanf(line, "%lx-%lx", &start, &end) != 2) continue;
    // Unlike MADV_DONTNEED, this loses no data if the address has been reused since the line was read.
    madvise((void *)start, end - start, MADV_PAGEOUT);
    path[strlen(path) - 1] = 0;
    int file = open(path, O_RDONLY);
    if (file < 0) continue;
    posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
    close(file);
  }
  if (maps != NULL) fclose(maps);
}

static void *run(void *marker) {
  for (;; usleep(interval_us)) {
    if (access(marker, F_OK) == 0) evict_tables();
  }
  return NULL;
}

__attribute__((constructor)) static void start(void) {
  pthread_t thread;
  char *marker = getenv("EVICT_TABLES_WHILE");
  if (marker != NULL) pthread_create(&thread, NULL, run, marker);
}
