// Programs for power_loss.rs.
#define _GNU_SOURCE
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int file, acknowledged, is_written_through;
static _Atomic long last_record;

static void *write_records(void *unused) {
  for (;;) {
    long record = ++last_record;
    assert(write(file, &record, sizeof record) == sizeof record);
    assert(is_written_through || fdatasync(file) == 0);
    assert(write(acknowledged, &record, sizeof record) == sizeof record);
  }
}

// Four threads share one descriptor until they are killed.
static void race(int flags) {
  pthread_t thread;
  file = open("log", O_WRONLY | O_CREAT | flags, 0600), is_written_through = flags & O_DSYNC;
  acknowledged = open("../acknowledged", O_WRONLY | O_CREAT | O_APPEND, 0600);
  assert(ftruncate(file, 1 << 16) == 0 && fsync(file) == 0);
  for (int count = 0; count < 3; count++) pthread_create(&thread, NULL, write_records, NULL);
  write_records(NULL);
}

int main(int count, char **words) {
  if (strcmp(words[1], "aio") == 0) return syscall(SYS_io_setup, 0, NULL), 0;
  race((strstr(words[1], "append") ? O_APPEND : 0) | (strstr(words[1], "dsync") ? O_DSYNC : 0));
}
