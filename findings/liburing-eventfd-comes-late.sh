#!/usr/bin/env bash
# liburing 2.3 on Linux 6.18.44: the eventfd of an io_uring tells of a received message milliseconds after it has arrived.
#
# A registered eventfd is the documented way to join an io_uring to another event loop. With IORING_SETUP_DEFER_TASKRUN the kernel
# signals it only after a grace period of RCU if the work comes from a socket. Nothing is lost, but each wake-up of the loop is late. Seen:
#
#   median time from a send until poll() returns
#   for the socket: 9 us
#   for the eventfd: 15874 us
#
# Unpacks Debian 12's liburing in a temporary folder and needs a C compiler. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download -qq liburing-dev=2.3-3
dpkg -x liburing-dev_*.deb .

cc -Iusr/include -o show -x c - -x none usr/lib/*/liburing.a <<'C'
#include <liburing.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { ROUNDS = 21 };

static long now_us(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static long until_readable(int fd, long since) {
  poll(&(struct pollfd){fd, POLLIN, 0}, 1, 1000);
  return now_us() - since;
}

static int by_size(const void* a, const void* b) { return (int)(*(const long*)a - *(const long*)b); }

int main(void) {
  long took[2][ROUNDS];
  for (int i = 0; i < ROUNDS; ++i) {
    struct io_uring uring;
    int ends[2], event = eventfd(0, 0);
    char byte;
    if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0 ||
        io_uring_queue_init(8, &uring, IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN) != 0 ||
        io_uring_register_eventfd(&uring, event) != 0)
      return 1;
    io_uring_prep_recv(io_uring_get_sqe(&uring), ends[0], &byte, 1, 0);
    io_uring_submit(&uring);
    const long sent = now_us();
    send(ends[1], "x", 1, 0);
    took[0][i] = until_readable(ends[0], sent);
    took[1][i] = until_readable(event, sent);
    io_uring_get_events(&uring);
  }
  for (int i = 0; i < 2; ++i) qsort(took[i], ROUNDS, sizeof(long), by_size);
  printf("median time from a send until poll() returns\nfor the socket: %ld us\nfor the eventfd: %ld us\n", took[0][ROUNDS / 2], took[1][ROUNDS / 2]);
  return took[1][ROUNDS / 2] < 1000;
}
C
./show
