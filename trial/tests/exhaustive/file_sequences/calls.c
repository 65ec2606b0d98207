// Makes a system call for each line of its input, and prints the result. `Call` in generate.rs has the format.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#define FIRST_DESCRIPTOR 100
#define CALL(word, call) if (strcmp(name, word) == 0) return call;

static char bytes[1 << 15], *maps[16], **arguments;

static long move_to(int slot, int opened) { return opened < 0 ? -1 : (dup2(opened, slot), close(opened)); }

static int file_with(long length) {
  int file = open(".", O_TMPFILE | O_RDWR, 0600);
  return pwrite(file, bytes, length, 0) == length ? file : -1;
}

static int pipe_with(long length) {
  int ends[2];
  return pipe(ends) == 0 && write(ends[1], bytes, length) == length ? ends[0] : -1;
}

// The child goes on with the input.
static long continue_in_child(void) {
  int status;
  if (fork() != 0) _exit(wait(&status) < 0 || status != 0);
  return 0;
}

static long map(int slot, int file, long position, long length, int flags) {
  char *start = mmap(NULL, 1, PROT_READ, flags, file, position);
  if (start == MAP_FAILED) return -1;
  maps[slot] = mremap(start, 1, length, MREMAP_MAYMOVE);
  mprotect(maps[slot], length, PROT_READ | PROT_WRITE);
  // The advice splits the mapping in two.
  return madvise(maps[slot], 1, MADV_RANDOM);
}

// Unlike a store, this fails beyond the end of the file instead of raising SIGBUS.
static long store(char *to, long length) {
  return process_vm_writev(getpid(), &(struct iovec){bytes, length}, 1, &(struct iovec){to, length}, 1, 0);
}

static long call(char *name, int slot, long a, long b, long c, char *path, char *other) {
  int file = FIRST_DESCRIPTOR + slot;
  struct iovec halves[] = {{bytes, b / 2}, {bytes + b / 2, b - b / 2}};
  long *position = a < 0 ? NULL : &a, how[] = {c, c & O_CREAT ? 0600 : 0, 0};
  char link_of_file[32];
  sprintf(link_of_file, "/proc/self/fd/%d", file);
  CALL("open", move_to(file, syscall(SYS_open, path, c, 0600)))
  CALL("openat", move_to(file, openat(AT_FDCWD, path, c, 0600)))
  CALL("openat2", move_to(file, syscall(SYS_openat2, AT_FDCWD, path, how, sizeof how)))
  CALL("creat", move_to(file, syscall(SYS_creat, path, 0600)))
  CALL("tmpfile", move_to(file, open(".", O_TMPFILE | O_RDWR, 0600)))
  CALL("close", close(file))
  CALL("dup", dup2(file, FIRST_DESCRIPTOR + a))
  CALL("setfl", fcntl(file, F_SETFL, c))
  CALL("lseek", lseek(file, a, SEEK_SET))
  CALL("fork", continue_in_child())
  CALL("exec", (puts("0"), execv(arguments[0], arguments)))
  CALL("write", write(file, bytes, b))
  CALL("writev", writev(file, halves, 2))
  CALL("pwrite", pwrite(file, bytes, b, a))
  CALL("pwritev", pwritev(file, halves, 2, a))
  CALL("pwritev2", syscall(SYS_pwritev2, file, halves, 2, a, 0, c))
  CALL("sendfile", sendfile(file, file_with(b), NULL, b + 100))
  CALL("copy_file_range", copy_file_range(file_with(b), NULL, file, position, b + 100, 0))
  CALL("splice", splice(pipe_with(b), NULL, file, position, b, 0))
  CALL("ftruncate", ftruncate(file, a))
  CALL("truncate", truncate(path, a))
  CALL("fallocate", fallocate(file, c, a, b))
  CALL("mmap", map(slot, file, a, b, c))
  CALL("store", maps[slot] ? store(maps[slot] + a, b) : -1)
  CALL("msync", maps[slot] ? msync(maps[slot] + a, b, c) : -1)
  CALL("munmap", maps[slot] ? (munmap(maps[slot], b), maps[slot] = NULL, 0) : -1)
  CALL("fsync", fsync(file))
  CALL("fdatasync", fdatasync(file))
  CALL("sync_file_range", sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER))
  CALL("fsync_of_path", fsync(open(path, O_PATH | O_TRUNC)))
  CALL("fsync_of_directory", fsync(open(".", O_RDONLY)))
  CALL("syncfs", syncfs(open(".", O_RDONLY)))
  CALL("syncfs_of_proc", syncfs(open("/proc", O_RDONLY)))
  CALL("sync", (sync(), 0))
  CALL("link", link(path, other))
  CALL("linkat", linkat(AT_FDCWD, link_of_file, AT_FDCWD, path, AT_SYMLINK_FOLLOW))
  CALL("symlink", symlink(other, path))
  CALL("rename", rename(path, other))
  CALL("exchange", renameat2(AT_FDCWD, path, AT_FDCWD, other, RENAME_EXCHANGE))
  CALL("unlink", unlink(path))
  abort();
}

int main(int count, char **words) {
  char name[32], path[256], other[256];
  long number, slot, a, b, c;
  arguments = words;
  setlinebuf(stdout);
  while (scanf("%ld %31s %ld %ld %ld %ld %255s %255s", &number, name, &slot, &a, &b, &c, path, other) == 8) {
    // This gives back what was read ahead, for the program after an exec.
    fflush(stdin);
    for (long at = 0; at < b && at < sizeof bytes; at++) bytes[at] = (number + at) % 251 + 1;
    printf("%ld\n", call(name, slot, a, b, c, path, other));
  }
}
