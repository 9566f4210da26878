#!/usr/bin/env bash
# libfaketime 0.9.10: with DONT_FAKE_MONOTONIC=1 it leaves CLOCK_MONOTONIC alone, but still moves absolute deadlines of a timerfd on
# that clock by the offset of the wall clock. Relative deadlines stay right.
#
# So a test that sets the wall clock back to check that timers do not depend on it can make them depend on it. Seen, with an offset of -10 s:
#
#   a relative deadline in 5 s is due in 5 s
#   an absolute deadline in 5 s is due in 15 s
#
# Unpacks Debian 12's libfaketime in a temporary folder and needs a C compiler. Exit code 1: it has changed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download -qq libfaketime=0.9.10-2.1
dpkg -x libfaketime_*.deb .

cc -o show -x c - <<'C'
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

static long due_in(int flags) {
  struct itimerspec time = {0};
  const int timer = timerfd_create(CLOCK_MONOTONIC, 0);
  if (flags == TFD_TIMER_ABSTIME) clock_gettime(CLOCK_MONOTONIC, &time.it_value);
  time.it_value.tv_sec += 5;
  timerfd_settime(timer, flags, &time, NULL);
  syscall(SYS_timerfd_gettime, timer, &time);  // what the kernel has
  const long seconds = time.it_value.tv_sec + (time.it_value.tv_nsec > 500000000);
  printf("%s deadline in 5 s is due in %ld s\n", flags ? "an absolute" : "a relative", seconds);
  return seconds;
}

int main(void) { return due_in(0) != 5 || due_in(TFD_TIMER_ABSTIME) != 15; }
C
LD_PRELOAD=$(echo "$folder"/usr/lib/*/faketime/libfaketime.so.1) FAKETIME=-10 DONT_FAKE_MONOTONIC=1 ./show
