#!/usr/bin/env bash
# liburing 2.3 on Linux 6.1 and 7.3: some milliseconds after io_uring_queue_exit(), a recv() of the same thread on an unrelated socket
# fails with EINTR. The program has no signal handler, and no signal was sent.
#
# The kernel takes the queue down in the background, and then wakes each thread that has used it, in the way of a signal. A call with
# a timeout (SO_RCVTIMEO) is not restarted after that. So a library that only tests whether io_uring works can fail its caller's read. Seen:
#
#   before: Resource temporarily unavailable
#   after an io_uring was closed: Interrupted system call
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
#include <stdio.h>
#include <string.h>

static int read_nothing(const char* when) {
  const struct timeval second = {1, 0};
  int ends[2];
  char byte;
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &second, sizeof second);
  const int error = recv(ends[0], &byte, 1, 0) < 0 ? errno : 0;
  printf("%s: %s\n", when, strerror(error));
  return error;
}

int main(void) {
  struct io_uring uring;
  if (read_nothing("before") != EAGAIN || io_uring_queue_init(8, &uring, 0) != 0) return 1;
  io_uring_queue_exit(&uring);
  return read_nothing("after an io_uring was closed") != EINTR;
}
C
./show
