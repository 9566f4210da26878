#!/usr/bin/env bash
# liburing 2.3 on Linux 6.18 and 7.3: a server that accepts through io_uring still holds its port after its process has ended.
#
# Once waitpid() has returned, the sockets of a process are expected to be closed, and with accept(2) they are. But the kernel takes an
# io_uring down later, and its operations keep their sockets until then: 4 to 42 ms here. A supervisor that starts the server again at
# once gets "Address already in use" in spite of SO_REUSEADDR. Seen:
#
#   accept(2): the port was in use after 0 of 20 ends
#   io_uring: the port was in use after 19 of 20 ends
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
#include <netinet/in.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

static int listen_at(struct sockaddr_in* address) {
  int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  socklen_t size = sizeof *address;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  return bind(fd, (void*)address, size) || listen(fd, 1) || getsockname(fd, (void*)address, &size) ? -1 : fd;
}

static int port_stays(int with_uring) {
  struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  const int listener = listen_at(&address), server = fork();
  if (server == 0) {
    struct io_uring uring;
    if (!with_uring) _exit(accept(listener, NULL, NULL));
    if (io_uring_queue_init(8, &uring, 0) != 0) _exit(1);
    io_uring_prep_multishot_accept(io_uring_get_sqe(&uring), listener, NULL, NULL, 0);
    _exit(io_uring_submit_and_wait(&uring, 1));
  }
  close(listener);
  usleep(100000);
  kill(server, SIGTERM);
  waitpid(server, NULL, 0);
  return listen_at(&address) < 0;
}

int main(void) {
  int stayed[2] = {0, 0};
  for (int with_uring = 0; with_uring < 2; ++with_uring) {
    for (int i = 0; i < 20; ++i) stayed[with_uring] += port_stays(with_uring);
    printf("%s: the port was in use after %d of 20 ends\n", with_uring ? "io_uring" : "accept(2)", stayed[with_uring]);
  }
  return stayed[0] != 0 || stayed[1] == 0;
}
C
./show
