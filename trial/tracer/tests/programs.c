// programs NAME UNIT_MS: checks one thing that the man pages promise, and exits with 0 if it holds.
// The tests run it on the real kernel with a short unit, and in simulated time with a unit of an hour.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <linux/userfaultfd.h>
#include <mqueue.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/select.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/times.h>
#include <sys/uio.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) \
  if (!(condition)) { printf("line %d: %s (errno %d)\n", __LINE__, #condition, errno); exit(1); }
#define FAILS(call, error) ((call) == -1 && errno == (error))
// The call must return in this way after so many units.
#define TAKES(units, condition) { int64_t from = now(CLOCK_MONOTONIC); CHECK(condition); CHECK(took(from, units)); }
// The same for a call that an older kernel lacks.
#define TAKES_IF_KNOWN(units, call, condition) \
  { int64_t from = now(CLOCK_MONOTONIC); long result = (call); \
    if (!FAILS(result, ENOSYS) && !FAILS(result, EPERM)) { CHECK(condition); CHECK(took(from, units)); } }

static const int64_t MS = 1000000, SECOND = 1000000000;
// Work costs simulated time too, such as that of an exec.
static int64_t unit, tolerance = 1000000000;
static char **arguments;
static int quiet[2];  // a pipe without data

static int64_t now(clockid_t clock) {
  struct timespec time;
  CHECK(clock_gettime(clock, &time) == 0);
  return time.tv_sec * SECOND + time.tv_nsec;
}

static int is_simulated(void) { return unit > 60 * SECOND; }

// A real kernel may be late by any time.
static int took(int64_t from, int units) {
  int64_t late = now(CLOCK_MONOTONIC) - from - units * unit;
  return is_simulated() ? llabs(late) < tolerance : -unit / 2 < late;
}

static struct timespec span(int64_t time) { return (struct timespec){time / SECOND, time % SECOND}; }
#define IN(units) ((struct timespec[]){span((units) * unit)})
#define AT(clock, units) ((struct timespec[]){span(now(clock) + (units) * unit)})

static void clocks(void) {
  struct timeval fine, raw;
  struct timespec by_call;
  CHECK(gettimeofday(&fine, NULL) == 0 && syscall(SYS_gettimeofday, &raw, NULL) == 0);
  CHECK(syscall(SYS_clock_gettime, CLOCK_REALTIME, &by_call) == 0);
  int64_t seconds[] = {fine.tv_sec, raw.tv_sec, by_call.tv_sec, time(NULL), syscall(SYS_time, NULL), now(CLOCK_REALTIME_COARSE) / SECOND};
  for (int i = 0; i < 6; i++) CHECK(llabs(seconds[i] - now(CLOCK_REALTIME) / SECOND) < 30);
  CHECK(fine.tv_usec < 1000000 && FAILS(syscall(SYS_clock_gettime, CLOCK_MONOTONIC, 8), EFAULT));
  clockid_t moving[] = {CLOCK_REALTIME, CLOCK_MONOTONIC_RAW, CLOCK_MONOTONIC_COARSE, CLOCK_BOOTTIME, CLOCK_TAI};
  for (int i = 0; i < 5; i++) {
    int64_t before = now(moving[i]);
    nanosleep(IN(1), NULL);
    CHECK(now(moving[i]) - before > unit / 2);
  }
  CHECK(0 < now(CLOCK_PROCESS_CPUTIME_ID) && now(CLOCK_THREAD_CPUTIME_ID) < 10 * SECOND);
}

static void sleeps(void) {
  TAKES(1, syscall(SYS_nanosleep, IN(1), NULL) == 0);
  TAKES(0, syscall(SYS_nanosleep, IN(0), NULL) == 0);
  clockid_t each[] = {CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME};
  for (int i = 0; i < 3; i++) {
    TAKES(1, clock_nanosleep(each[i], 0, IN(1), NULL) == 0);
    TAKES(1, clock_nanosleep(each[i], TIMER_ABSTIME, AT(each[i], 1), NULL) == 0);
    TAKES(0, clock_nanosleep(each[i], TIMER_ABSTIME, AT(each[i], -1), NULL) == 0);
  }
  CHECK(FAILS(nanosleep(&(struct timespec){0, SECOND}, NULL), EINVAL));
  CHECK(FAILS(nanosleep(&(struct timespec){-1, 0}, NULL), EINVAL));
  CHECK(FAILS(syscall(SYS_nanosleep, 8, NULL), EFAULT));
}

static int epoll_of(int file) {
  int epoll = epoll_create1(0);
  CHECK(epoll_ctl(epoll, EPOLL_CTL_ADD, file, &(struct epoll_event){EPOLLIN}) == 0);
  return epoll;
}

static void polls(void) {
  struct pollfd one = {quiet[0], POLLIN, POLLERR};
  struct epoll_event event;
  sigset_t all, mask;
  sigfillset(&all);
  int epoll = epoll_of(quiet[0]);
  TAKES(1, poll(&one, 1, unit / MS) == 0 && one.revents == 0);
  TAKES(0, poll(&one, 1, 0) == 0);
  TAKES(1, ppoll(&one, 1, IN(1), &all) == 0);
  TAKES(1, epoll_wait(epoll, &event, 1, unit / MS) == 0);
  TAKES(1, epoll_pwait(epoll, &event, 1, unit / MS, &all) == 0);
  TAKES_IF_KNOWN(1, syscall(441, epoll, &event, 1, IN(1), NULL, 0), result == 0);
  fd_set set;
  struct timeval left = {unit / SECOND, unit % SECOND / 1000};
  FD_ZERO(&set);
  FD_SET(quiet[0], &set);
  TAKES(1, syscall(SYS_select, quiet[0] + 1, &set, NULL, NULL, &left) == 0);
  CHECK(!FD_ISSET(quiet[0], &set) && left.tv_sec == 0 && left.tv_usec == 0);
  FD_SET(quiet[0], &set);
  TAKES(1, pselect(quiet[0] + 1, &set, NULL, NULL, IN(1), &all) == 0 && !FD_ISSET(quiet[0], &set));
  CHECK(sigprocmask(SIG_BLOCK, NULL, &mask) == 0 && !sigismember(&mask, SIGUSR1));
}

static pthread_mutex_t inheriting;
static void *lock_in_vain(void *unused) {
  TAKES(1, pthread_mutex_timedlock(&inheriting, AT(CLOCK_REALTIME, 1)) == ETIMEDOUT);
  return unused;
}

static void waits(void) {
  uint32_t word = 0;
  TAKES(1, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, IN(1)), ETIMEDOUT));
  TAKES(0, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 1, IN(0)), EAGAIN));
  TAKES(1, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT_BITSET, 0, AT(CLOCK_MONOTONIC, 1), NULL, -1), ETIMEDOUT));
  TAKES(1, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, AT(CLOCK_REALTIME, 1), NULL, -1), ETIMEDOUT));
  uint64_t waiter[] = {0, (uintptr_t)&word, 2};
  TAKES_IF_KNOWN(1, syscall(449, waiter, 1, 0, AT(CLOCK_MONOTONIC, 1), CLOCK_MONOTONIC), FAILS(result, ETIMEDOUT));
  TAKES_IF_KNOWN(1, syscall(455, &word, 0L, 1L, 2, AT(CLOCK_REALTIME, 1), CLOCK_REALTIME), FAILS(result, ETIMEDOUT));

  pthread_t thread;
  pthread_mutexattr_t attributes;
  pthread_mutexattr_init(&attributes), pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
  pthread_mutex_init(&inheriting, &attributes), pthread_mutex_lock(&inheriting);
  CHECK(pthread_create(&thread, NULL, lock_in_vain, NULL) == 0 && pthread_join(thread, NULL) == 0);

  sigset_t set;
  sigemptyset(&set), sigaddset(&set, SIGUSR2);
  TAKES(1, FAILS(sigtimedwait(&set, NULL, IN(1)), EAGAIN));
  int semaphore = semget(IPC_PRIVATE, 1, 0600);
  if (semaphore != -1) TAKES(1, FAILS(semtimedop(semaphore, &(struct sembuf){0, -1}, 1, IN(1)), EAGAIN) && semctl(semaphore, 0, IPC_RMID) == 0);
  char name[32], events[32];
  sprintf(name, "/trial-test-%d", getpid());
  mqd_t queue = mq_open(name, O_CREAT | O_EXCL | O_RDWR, 0600, &(struct mq_attr){0, 1, 1});
  if (queue != -1) {
    mq_unlink(name);
    TAKES(1, FAILS(mq_timedreceive(queue, name, 1, NULL, AT(CLOCK_REALTIME, 1)), ETIMEDOUT));
    TAKES(1, mq_send(queue, "", 1, 0) == 0 && FAILS(mq_timedsend(queue, "", 1, 0, AT(CLOCK_REALTIME, 1)), ETIMEDOUT));
  }
  long context = 0;
  if (syscall(SYS_io_setup, 1, &context) == 0) TAKES(1, syscall(SYS_io_getevents, context, 1L, 1L, events, IN(1)) == 0);
}

static void *write_later(void *unused) {
  nanosleep(IN(1), NULL);
  CHECK(write(quiet[1], "", 1) == 1);
  return unused;
}

static void early_return(void) {
  pthread_t thread;
  pthread_create(&thread, NULL, write_later, NULL);
  struct pollfd one = {quiet[0], POLLIN};
  struct timespec left = span(500 * unit), *pointer = &left;
  register long mask asm("r10") = 0;
  long result = SYS_ppoll;
  int64_t from = now(CLOCK_MONOTONIC);
  // The kernel keeps the registers of the arguments, and compilers rely on that.
  asm volatile("xor %%r10d, %%r10d; syscall" : "+a"(result), "+d"(pointer), "+r"(mask) : "D"(&one), "S"(1L) : "rcx", "r11", "memory");
  CHECK(result == 1 && one.revents == POLLIN && pointer == &left && took(from, 1));
  CHECK(0 < left.tv_sec && left.tv_sec * SECOND + left.tv_nsec < 499.5 * unit);
}

static volatile sig_atomic_t handled;
static void handle(int number) { handled = number; }

static void send_later(int first, int second) {
  pid_t parent = getpid();
  if (fork() == 0) {
    nanosleep(IN(1), NULL), kill(parent, first);
    if (second) nanosleep(IN(1), NULL), kill(parent, second);
    _exit(0);
  }
}

// signal(7): these calls are never restarted after a handler, whatever SA_RESTART says.
static void signals(void) {
  int number = SIGRTMIN + 1;
  sigaction(number, &(struct sigaction){.sa_handler = handle, .sa_flags = SA_RESTART}, NULL);
  struct timespec left;
  struct epoll_event event;
  uint32_t word = 0;
  send_later(number, 0);
  TAKES(1, FAILS(nanosleep(IN(500), &left), EINTR) && handled == number);
  CHECK(0 < left.tv_sec && left.tv_sec * SECOND + left.tv_nsec < 499.5 * unit);
  send_later(number, 0);
  TAKES(1, FAILS(poll(NULL, 0, 500 * unit / MS), EINTR));
  send_later(number, 0);
  TAKES(1, FAILS(epoll_wait(epoll_of(quiet[0]), &event, 1, 500 * unit / MS), EINTR));
  send_later(number, 0);
  TAKES(1, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT, 0, IN(500)), EINTR));
  // The same call again has a new deadline.
  for (int i = 0; i < 2 && is_simulated(); i++) {
    if (i == 0) send_later(number, 0);
    TAKES(1 + i, poll(NULL, 0, 2 * unit / MS) == i - 1);
  }
}

// Without a handler, a call goes on to its first deadline: after a signal that is ignored, and after a pause.
static void restarts(void) {
  struct epoll_event event;
  uint32_t word = 0;
  send_later(SIGWINCH, 0);
  TAKES(3, epoll_wait(epoll_of(quiet[0]), &event, 1, 3 * unit / MS) == 0);
  send_later(SIGSTOP, SIGCONT);
  TAKES(3, nanosleep(IN(3), NULL) == 0);
  send_later(SIGSTOP, SIGCONT);
  TAKES(3, poll(NULL, 0, 3 * unit / MS) == 0);
  send_later(SIGSTOP, SIGCONT);
  TAKES(3, select(0, NULL, NULL, NULL, &(struct timeval){3 * unit / SECOND, 3 * unit % SECOND / 1000}) == 0);
  send_later(SIGSTOP, SIGCONT);
  TAKES(3, FAILS(syscall(SYS_futex, &word, FUTEX_WAIT, 0, IN(3)), ETIMEDOUT));
}

static uint32_t gate, other_gate;

// The tracer holds a thread only after that has slept in the kernel once.
static void *wait_at_gate(void *unused) {
  usleep(1);
  CHECK(syscall(SYS_futex, &gate, FUTEX_WAIT_PRIVATE, 0, NULL) == 0);
  return unused;
}

static void start_waiters(int count) {
  pthread_t thread;
  while (count--) CHECK(pthread_create(&thread, NULL, wait_at_gate, NULL) == 0);
  usleep(50000);
}

// On the real kernel a waiter may be late.
static void wake_exactly(int count, int at_most) {
  do count -= syscall(SYS_futex, &gate, FUTEX_WAKE_PRIVATE, is_simulated() ? at_most : count);
  while (0 < count && !is_simulated());
  CHECK(count == 0);
}

static void *signal_soon(void *unused) {
  usleep(1), usleep(50000), kill(getpid(), SIGUSR1), pause();
  return unused;
}

// Waits of less than a second, which do not reach the kernel in simulated time.
static void short_waits(void) {
  struct timespec request = span(5 * MS);
  usleep(1);
  CHECK(nanosleep(&request, &request) == 0 && request.tv_nsec == 5 * MS);
  CHECK(FAILS(syscall(SYS_futex, &gate, FUTEX_WAIT_PRIVATE, 0, &request), ETIMEDOUT));
  CHECK(FAILS(syscall(SYS_futex, &gate, FUTEX_WAIT_PRIVATE, 1, &request), EAGAIN));
  start_waiters(3);
  CHECK(syscall(SYS_futex, &gate, FUTEX_WAKE, 9) == 0 && syscall(SYS_futex, &other_gate, FUTEX_WAKE_PRIVATE, 9) == 0);
  wake_exactly(2, 2);
  // One has waited for long, and one has not.
  nanosleep(IN(1), NULL), start_waiters(1), wake_exactly(2, 9);
  if (!is_simulated()) return;

  start_waiters(2);
  CHECK(syscall(SYS_futex, &gate, FUTEX_CMP_REQUEUE_PRIVATE, 0, 2L, &other_gate, 0) == 2);
  CHECK(syscall(SYS_futex, &other_gate, FUTEX_WAKE_PRIVATE, 9) == 2);
  // The kernel prefers the first thread for a signal.
  pthread_t thread;
  sigaction(SIGUSR1, &(struct sigaction){.sa_handler = handle}, NULL);
  usleep(50000), pthread_create(&thread, NULL, signal_soon, NULL), usleep(1000), usleep(1000);
  CHECK(FAILS(usleep(500000), EINTR) && handled == SIGUSR1);
}

static void sleep_twice(void) { usleep(1), nanosleep(IN(1), NULL); }

static void sleep_once(void) { TAKES(1, nanosleep(IN(1), NULL) == 0); }

static void *exec_sleep(void *unused) {
  execv(arguments[0], (char *[]){arguments[0], "sleep_once", arguments[2], NULL});
  return unused;
}

static int status_of(pid_t child) {
  int status;
  CHECK(waitpid(child, &status, 0) == child);
  return status;
}

static void children(void) {
  pid_t child;
  pthread_t thread;
  if ((child = fork()) == 0) sleep_once(), _exit(7);
  TAKES(1, WEXITSTATUS(status_of(child)) == 7);
  if ((child = fork()) == 0) {
    for (int file = 3; file < 1024; file++) close(file);
    exec_sleep(NULL);
  }
  TAKES(1, status_of(child) == 0);
  CHECK(posix_spawn(&child, arguments[0], NULL, NULL, (char *[]){arguments[0], "sleep_once", arguments[2], NULL}, NULL) == 0);
  TAKES(1, status_of(child) == 0);
  TAKES(1, (child = vfork()) == 0 ? (nanosleep(IN(1), NULL), _exit(0), 0) : status_of(child) == 0);
  if ((child = fork()) == 0) pthread_create(&thread, NULL, exec_sleep, NULL), nanosleep(IN(500), NULL), _exit(1);
  TAKES(1, status_of(child) == 0);
  if ((child = fork()) == 0) pthread_create(&thread, NULL, write_later, NULL), pthread_exit(NULL);
  TAKES(1, status_of(child) == 0);
  if ((child = fork()) == 0) nanosleep(IN(500), NULL), _exit(0);
  sleep_once();
  TAKES(0, kill(child, SIGKILL) == 0 && WTERMSIG(status_of(child)) == SIGKILL);
}

static int fork_events;
static void *release_fork(void *unused) {
  struct uffd_msg event;
  usleep(100000);
  CHECK(fork_events == -1 || read(fork_events, &event, sizeof event) == sizeof event);
  for (int i = 0; i < 20; i++) usleep(20);
  return unused;
}

// A fork waits until its userfaultfd event is read, as it may wait for memory on a busy machine. Only root may ask for
// that event, so the forks of other users do not wait.
static void slow_forks(void) {
  char *page = mmap(NULL, 4096, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0), byte = 0;
  struct uffdio_register watched = {{(uintptr_t)page, 4096}, UFFDIO_REGISTER_MODE_MISSING};
  fork_events = syscall(SYS_userfaultfd, 0);
  if (ioctl(fork_events, UFFDIO_API, &(struct uffdio_api){UFFD_API, UFFD_FEATURE_EVENT_FORK}) == -1) fork_events = -1;
  CHECK(fork_events == -1 || ioctl(fork_events, UFFDIO_REGISTER, &watched) == 0);
  for (int round = 0; round < 5; round++) {
    pthread_t thread;
    pthread_create(&thread, NULL, release_fork, NULL);
    pid_t child = fork();
    if (child == 0) _exit(nanosleep(IN(1), NULL) != 0 || read(quiet[0], &byte, 1) != 1);
    CHECK(write(quiet[1], &byte, 1) == 1 && status_of(child) == 0 && pthread_join(thread, NULL) == 0);
  }
}

static atomic_int is_raised;
static void *raise_later(void *unused) {
  usleep(20000);
  is_raised = 1;
  return unused;
}

static void spins(void) {
  int64_t end = now(CLOCK_MONOTONIC) + 20 * MS;
  while (now(CLOCK_MONOTONIC) < end) {}
  pthread_t thread;
  for (int way = 0; way < 3; way++) {
    is_raised = 0;
    pthread_create(&thread, NULL, raise_later, NULL);
    while (!is_raised) way == 0 ? poll(NULL, 0, 0) : way == 1 ? sched_yield() : 0;
  }
}

static void print_polls_in_a_second(void) {
  int count = 0;
  for (int64_t end = now(CLOCK_MONOTONIC) + SECOND; now(CLOCK_MONOTONIC) < end; count++) {
    if (arguments[3]) poll(NULL, 0, atoi(arguments[3]));
  }
  printf("%d", count);
}

static void distinct_reads(void) {
  int64_t last = 0;
  for (int i = 0; i < 100000; i++) {
    int64_t next = now(CLOCK_REALTIME);
    CHECK(last < next);
    last = next;
  }
}

static struct timeval coarse_span(int64_t time) { return (struct timeval){time / SECOND, time % SECOND / 1000}; }
static void write_value(union sigval value) { CHECK(write(quiet[1], &value.sival_int, 1) == 1); }

static void signal_timers(void) {
  sigset_t set;
  siginfo_t info;
  sigemptyset(&set), sigaddset(&set, SIGALRM), sigaddset(&set, SIGRTMIN), sigprocmask(SIG_BLOCK, &set, NULL);
  struct itimerval old, every = {coarse_span(2 * unit), coarse_span(unit)};
  CHECK(alarm(1000) == 0 && getitimer(ITIMER_REAL, &old) == 0 && 900 < old.it_value.tv_sec && 900 < alarm(0));
  TAKES(3, setitimer(ITIMER_REAL, &every, &old) == 0 && sigwaitinfo(&set, NULL) == SIGALRM && sigwaitinfo(&set, NULL) == SIGALRM);
  CHECK(old.it_value.tv_sec == 0);
  alarm(0), sigtimedwait(&set, NULL, IN(0));

  timer_t timer;
  CHECK(timer_create(CLOCK_REALTIME, &(struct sigevent){{42}, SIGRTMIN, SIGEV_SIGNAL}, &timer) == 0);
  TAKES(1, timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){span(unit), *AT(CLOCK_REALTIME, 1)}, NULL) == 0 && sigwaitinfo(&set, &info) == SIGRTMIN);
  CHECK(info.si_code == SI_TIMER && info.si_value.sival_int == 42);
  nanosleep(IN(3.5), NULL);
  CHECK(sigwaitinfo(&set, NULL) == SIGRTMIN && 2 <= timer_getoverrun(timer) && timer_delete(timer) == 0);
  if (is_simulated()) TAKES(2, FAILS(sigtimedwait(&set, NULL, IN(2)), EAGAIN));

  char value;
  CHECK(timer_create(CLOCK_MONOTONIC, &(struct sigevent){{7}, 0, SIGEV_THREAD, .sigev_notify_function = write_value}, &timer) == 0);
  TAKES(1, timer_settime(timer, 0, &(struct itimerspec){{0}, span(unit)}, NULL) == 0 && read(quiet[0], &value, 1) == 1 && value == 7);

  // The timer survives an exec.
  pid_t child = fork();
  if (child == 0) sigprocmask(SIG_UNBLOCK, &set, NULL), setitimer(ITIMER_REAL, &every, NULL), execlp("sleep", "sleep", "99999", NULL);
  CHECK(WTERMSIG(status_of(child)) == SIGALRM);
}

static void file_timers(void) {
  uint64_t count;
  struct itimerspec left;
  struct epoll_event event;
  int timer = timerfd_create(CLOCK_MONOTONIC, 0), copy = dup(timer), other = timerfd_create(CLOCK_REALTIME, TFD_NONBLOCK);
  TAKES(1, timerfd_settime(timer, 0, &(struct itimerspec){span(unit), span(unit)}, NULL) == 0 && read(copy, &count, 8) == 8);
  nanosleep(IN(3.5), NULL);
  CHECK(read(timer, &count, 8) == 8 && (is_simulated() ? count == 3 : 3 <= count));
  CHECK(timerfd_gettime(copy, &left) == 0 && left.it_interval.tv_sec * SECOND + left.it_interval.tv_nsec == unit);
  CHECK(FAILS(read(other, &count, 8), EAGAIN) && FAILS(timerfd_gettime(quiet[0], &left), EINVAL));
  TAKES(2, timerfd_settime(other, TFD_TIMER_ABSTIME, &(struct itimerspec){{0}, *AT(CLOCK_REALTIME, 2)}, NULL) == 0 && epoll_wait(epoll_of(other), &event, 1, -1) == 1);
  CHECK(timerfd_settime(other, 0, &(struct itimerspec){0}, NULL) == 0 && FAILS(read(other, &count, 8), EAGAIN));
}

static char large[8 << 20];

// Both ends are its own, so none of these waits is for an outside service.
static void socket_timeouts(void) {
  struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  struct timeval timeout = coarse_span(unit), got;
  int server = socket(AF_INET, SOCK_STREAM, 0), client = socket(AF_INET, SOCK_STREAM, 0), pair[2];
  CHECK(bind(server, (void *)&address, 16) == 0 && listen(server, 1) == 0 && getsockname(server, (void *)&address, &(socklen_t){16}) == 0);
  TAKES(1, setsockopt(server, SOL_SOCKET, SO_RCVTIMEO, &timeout, 16) == 0 && FAILS(accept(server, NULL, NULL), EAGAIN));
  CHECK(connect(client, (void *)&address, 16) == 0);
  int accepted = accept(server, NULL, NULL);
  CHECK(getsockopt(accepted, SOL_SOCKET, SO_RCVTIMEO, &got, &(socklen_t){16}) == 0 && got.tv_sec == timeout.tv_sec && timerisset(&got));
  TAKES(1, FAILS(read(accepted, large, 1), EAGAIN));
  // Nagle's algorithm would hold back the second write.
  for (int i = 0; i < 30 && is_simulated(); i++) {
    TAKES(0, write(client, "a", 1) + write(client, "b", 1) == recv(accepted, large, 2, MSG_WAITALL));
    CHECK(write(accepted, "c", 1) == read(client, large, 1));
  }
  for (int i = 0; i < 5 && is_simulated(); i++) {
    int beyond_backlog = socket(AF_INET, SOCK_STREAM, 0);
    TAKES(0, setsockopt(beyond_backlog, SOL_SOCKET, SO_SNDTIMEO, &timeout, 16) == 0 && connect(beyond_backlog, (void *)&address, 16) == 0);
  }
  CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0 && setsockopt(pair[0], SOL_SOCKET, SO_SNDTIMEO, &timeout, 16) == 0);
  TAKES(1, (size_t)write(pair[0], large, sizeof large) < sizeof large);
  TAKES(1, FAILS(write(pair[0], large, sizeof large), EAGAIN));
}

static void *read_later(void *unused) {
  nanosleep(IN(2), NULL);
  for (int left = 2 << 20; 0 < left;) left -= read(quiet[0], large, left);
  return unused;
}

static void ignored_signals(void) {
  pthread_t thread;
  struct epoll_event event;
  send_later(SIGWINCH, 0), pthread_create(&thread, NULL, read_later, NULL);
  CHECK(writev(quiet[1], (struct iovec[]){{large, 1 << 20}, {large, 1 << 20}}, 2) == 2 << 20);
  pthread_join(thread, NULL), signal(SIGUSR1, SIG_IGN), send_later(SIGUSR1, 0);
  if (fork() == 0) nanosleep(IN(1), NULL), write_later(NULL), _exit(0);
  CHECK(epoll_wait(epoll_of(quiet[0]), &event, 1, -1) == 1);
}

static int has_age(struct timespec stamp, int units) {
  return took(now(CLOCK_MONOTONIC) - now(CLOCK_REALTIME) + stamp.tv_sec * SECOND + stamp.tv_nsec, units);
}

static void other_clocks(void) {
  char folder[] = "/tmp/tracer-XXXXXX";
  struct stat times_of;
  struct statx extended;
  CHECK(chdir(mkdtemp(folder)) == 0);
  // A busy disk can add a little to each call.
  tolerance = 60 * SECOND;
  clock_t ticks = times(&(struct tms){0});
  sleep_once();
  CHECK(took(now(CLOCK_MONOTONIC) - (times(&(struct tms){0}) - ticks) * 10 * MS, 1));
  int file = open("file", O_CREAT | O_WRONLY, 0600);
  sleep_once(), close(open("file", O_CREAT | O_WRONLY, 0600));
  CHECK(stat("file", &times_of) == 0 && has_age(times_of.st_mtim, 1) && stat(".", &times_of) == 0 && has_age(times_of.st_mtim, 1));
  CHECK(write(file, "", 1) == 1);
  sleep_once(), fchmod(file, 0400), sleep_once();
  CHECK(fstat(file, &times_of) == 0 && has_age(times_of.st_mtim, 2) && has_age(times_of.st_ctim, 1));
  CHECK(statx(AT_FDCWD, "file", 0, STATX_MTIME, &extended) == 0 && extended.stx_mtime.tv_sec == times_of.st_mtime);
  CHECK(futimens(file, (struct timespec[]){{5}, {0, UTIME_NOW}}) == 0 && fstat(file, &times_of) == 0);
  CHECK(times_of.st_atime == 5 && has_age(times_of.st_mtim, 0) && unlink("file") == 0 && rmdir(folder) == 0);
}

// The programs below are for simulated time only.

static void compute(int rounds) {
  for (volatile int i = 0; i < rounds; i++) {}
}

static void print_random(void) {
  uint64_t drawn, device;
  CHECK(getrandom(&drawn, 8, 0) == 8 && read(open("/dev/urandom", O_RDONLY), &device, 8) == 8);
  printf("%lx %lx %lx", drawn, device, *(uint64_t *)getauxval(AT_RANDOM));
}

// Prints the units that each clock has counted.
static void print_wall_wait(void) {
  int64_t from[] = {now(CLOCK_MONOTONIC), now(CLOCK_BOOTTIME), now(CLOCK_REALTIME)};
  CHECK(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, AT(CLOCK_REALTIME, 10), NULL) == 0);
  int64_t to[] = {now(CLOCK_MONOTONIC), now(CLOCK_BOOTTIME), now(CLOCK_REALTIME)};
  for (int i = 0; i < 3; i++) printf("%ld ", (to[i] - from[i] + unit / 2) / unit);
}

// Sends a byte to the port, and waits a unit for the response. Then it sleeps with the connection open.
static void request(void) {
  int file = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {AF_INET, htons(atoi(arguments[3])), {htonl(INADDR_LOOPBACK)}};
  CHECK(connect(file, (struct sockaddr *)&address, sizeof address) == 0);
  for (char byte = 0, i = 0; i < 2; i++) {
    CHECK(write(file, &byte, 1) == 1 && poll(&(struct pollfd){file, POLLIN}, 1, unit / MS) == 1 && read(file, &byte, 1) == 1);
    sleep_once();
  }
}

static void *close_file(void *file) { return close((intptr_t)file), NULL; }

// A close frees its descriptor at once, although it may wait for long afterwards.
static void connect_during_a_close(void) {
  struct sockaddr_in address = {AF_INET, htons(atoi(arguments[3])), {htonl(INADDR_LOOPBACK)}};
  int file = socket(AF_INET, SOCK_STREAM, 0);
  CHECK(connect(file, (struct sockaddr *)&address, sizeof address) == 0);
  while (0 < send(file, large, sizeof large, MSG_DONTWAIT)) {}
  CHECK(setsockopt(file, SOL_SOCKET, SO_LINGER, &(struct linger){1, 600}, sizeof(struct linger)) == 0);
  pthread_t thread;
  pthread_create(&thread, NULL, close_file, (void *)(intptr_t)file), sleep(1);
  CHECK(socket(AF_INET, SOCK_STREAM, 0) == file && connect(file, (struct sockaddr *)&address, sizeof address) == 0);
}

// To a port or a path. The program must not see that the tracer is in between.
static int connect_to_service(void) {
  struct sockaddr_in port = {AF_INET, htons(atoi(arguments[3])), {htonl(INADDR_LOOPBACK)}};
  struct sockaddr_un path = {AF_UNIX}, peer = {0};
  strcpy(path.sun_path, arguments[3]);
  struct sockaddr *address = port.sin_port ? (void *)&port : (void *)&path;
  socklen_t length = port.sin_port ? sizeof port : sizeof path;
  int file = socket(address->sa_family, SOCK_STREAM, 0);
  CHECK(connect(file, address, length) == 0 && getpeername(file, (void *)&peer, &length) == 0 && memcmp(&peer, address, length) == 0);
  return file;
}

// Prints the microseconds from a request to each byte of its response, and sleeps after each.
static void print_arrivals(void) {
  int file = connect_to_service();
  int64_t from = now(CLOCK_MONOTONIC);
  CHECK(write(file, "", 1) == 1);
  while (poll(&(struct pollfd){file, POLLIN}, 1, unit / MS) == 1 && read(file, large, 1) == 1) {
    printf("%ld ", (now(CLOCK_MONOTONIC) - from) / 1000), usleep(100000);
  }
}

// Asks a service whether its job is done, and gives up after ten seconds.
static void poll_job(void) {
  int file = connect_to_service();
  for (char is_done = 0, tries = 0; !is_done; usleep(100000)) {
    CHECK(tries++ < 100 && write(file, "", 1) == 1 && read(file, &is_done, 1) == 1);
  }
}

static void expect_reset(void) {
  int file = connect_to_service();
  CHECK(write(file, "ab", 2) == 2 && FAILS(read(file, large, 1), ECONNRESET));
}

static void own_datagrams(void) {
  struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  int server = socket(AF_INET, SOCK_DGRAM, 0), loose = socket(AF_INET, SOCK_DGRAM, 0), connected = socket(AF_INET, SOCK_DGRAM, 0);
  CHECK(bind(server, (void *)&address, 16) == 0 && getsockname(server, (void *)&address, &(socklen_t){16}) == 0);
  CHECK(connect(connected, (void *)&address, 16) == 0 && write(connected, "", 1) + sendto(loose, "", 1, 0, (void *)&address, 16) == 2);
  CHECK(poll((struct pollfd[]){{loose, POLLIN}, {connected, POLLIN}}, 2, 2000) == 0);
}

static void echo(void) {
  int file = connect_to_service();
  for (size_t i = 0; i < sizeof large; i++) large[i] = i % 251;
  CHECK(write(file, large, sizeof large) == sizeof large && shutdown(file, SHUT_WR) == 0);
  CHECK(recv(file, memset(large, 0, sizeof large), sizeof large, MSG_WAITALL) == sizeof large && read(file, large, 1) == 0);
  for (size_t i = 0; i < sizeof large; i++) CHECK(large[i] == (char)(i % 251));
}

static void leave_daemon(void) {
  pid_t child = fork();
  if (child == 0) setsid(), pause();
  printf("%d", child);
}

// Two threads add to a counter without a lock, and make a call between the read and the write.
static volatile int counter;
static void *count_up(void *unused) {
  for (int i = 0; i < 20; i++) {
    int read = counter;
    compute(50000), access("/", F_OK);
    counter = read + 1;
    now(CLOCK_MONOTONIC);
  }
  return unused;
}

static void print_race(void) {
  pthread_t thread;
  pthread_create(&thread, NULL, count_up, NULL), count_up(NULL), pthread_join(thread, NULL);
  printf("%d %ld", counter, now(CLOCK_REALTIME));
}

static void work_costs_its_cpu_time(void) {
  for (int way = 0; way < 4; way++) {
    int64_t from = now(CLOCK_MONOTONIC), used = -now(CLOCK_THREAD_CPUTIME_ID);
    for (int i = 0; i < (way == 3 ? 3000000 : 1000); i++) {
      if (way != 3) compute(100000);
      // A sleep ends on a multiple of the timer slack, so most begin just after one and get nearly all 50 µs.
      if (way == 1) usleep(1000), from += 1045000;
      if (2 <= way) now(CLOCK_MONOTONIC);
    }
    used += now(CLOCK_THREAD_CPUTIME_ID);
    int64_t counted = now(CLOCK_MONOTONIC) - from;
    printf("way %d: %ld ns used, %ld ns counted\n", way, used, counted);
    CHECK(used / 2 < counted && counted < used * 3 / 2);
  }
  // Pieces that take about as long as a stop, with a stop after each.
  int64_t work = -now(CLOCK_THREAD_CPUTIME_ID);
  for (int i = 0; i < 30000; i++) compute(8000);
  work += now(CLOCK_THREAD_CPUTIME_ID);
  int64_t from = now(CLOCK_MONOTONIC);
  for (int i = 0; i < 30000; i++) compute(8000), now(CLOCK_THREAD_CPUTIME_ID);
  CHECK(work / 2 < now(CLOCK_MONOTONIC) - from);
}

static int file_with(const char *name, int flags, const char *text) {
  int file = open(name, O_RDWR | O_CREAT | flags, 0600);
  CHECK(write(file, text, strlen(text)) == (ssize_t)strlen(text));
  return file;
}

static void write_files(void) {
  CHECK(syscall(SYS_syncfs, file_with("before-syncfs", 0, "synced")) == 0);
  file_with("never-synced", 0, "not synced");
  file_with("written-through", O_DSYNC, "synced");

  int file = file_with("appended", 0, "synced");
  CHECK(fdatasync(file) == 0 && write(file, ", not synced", 12) == 12);

  struct iovec parts[] = {{"1", 1}, {"23", 2}};
  file = file_with("overwritten", 0, "synced");
  CHECK(pwrite(file, "YN", 2, 1) == 2 && fsync(file) == 0);
  CHECK(pwritev(file, parts, 2, 0) == 3 && pwrite(file, "not synced", 10, 2) == 10);

  CHECK(fsync(file_with("to-rename", 0, "synced")) == 0 && rename("to-rename", "renamed") == 0);

  file = file_with("truncated", O_APPEND, "synced");
  CHECK(fsync(file) == 0 && ftruncate(file, 3) == 0 && write(file, "not synced", 10) == 10);

  char *map = mmap(NULL, 6, PROT_WRITE, MAP_SHARED, file_with("mapped", 0, "......"), 0);
  CHECK(msync(memcpy(map, "synced", 6), 6, MS_SYNC) == 0);
}

static void use_io_uring(void) { syscall(SYS_io_uring_setup, 0, NULL); }

static void say_hello(void) {
  struct sockaddr_in to = {AF_INET, htons(atoi(arguments[3])), {htonl(INADDR_LOOPBACK)}};
  int peer = socket(AF_INET, SOCK_STREAM, 0);
  CHECK(connect(peer, (struct sockaddr *)&to, sizeof to) == 0 && write(peer, "hello", 5) == 5);
  CHECK(ntohs(to.sin_port) == atoi(arguments[3]));
}

int main(int count, char **words) {
  CHECK(3 <= count && pipe(quiet) == 0);
  arguments = words, unit = atol(words[2]) * MS;
#define PROGRAM(name) if (strcmp(words[1], #name) == 0) return name(), 0;
  PROGRAM(clocks) PROGRAM(sleeps) PROGRAM(polls) PROGRAM(waits) PROGRAM(early_return) PROGRAM(signals) PROGRAM(restarts)
  PROGRAM(sleep_once) PROGRAM(children) PROGRAM(spins) PROGRAM(print_random) PROGRAM(print_wall_wait) PROGRAM(request)
  PROGRAM(leave_daemon) PROGRAM(distinct_reads) PROGRAM(signal_timers) PROGRAM(file_timers) PROGRAM(socket_timeouts)
  PROGRAM(ignored_signals) PROGRAM(other_clocks) PROGRAM(print_race) PROGRAM(work_costs_its_cpu_time) PROGRAM(print_arrivals) PROGRAM(echo)
  PROGRAM(poll_job) PROGRAM(expect_reset) PROGRAM(own_datagrams) PROGRAM(write_files) PROGRAM(use_io_uring) PROGRAM(say_hello)
  PROGRAM(print_polls_in_a_second) PROGRAM(slow_forks) PROGRAM(short_waits) PROGRAM(sleep_twice) PROGRAM(connect_during_a_close)
  return 2;
}
