// Asio's own code, compiled once (BOOST_ASIO_SEPARATE_COMPILATION) instead of in every unit that includes it.
#include <sys/epoll.h>

#include "daemon/net/poller.hpp"

// A thread with an io_uring must wait for events in the io_uring, which Asio cannot do. So Asio's one call of
// epoll_wait(2) is redirected (decision 0073).
#define epoll_wait ringside::net::Poller::wait_for_asio
#include <boost/asio/impl/src.hpp>
#undef epoll_wait
