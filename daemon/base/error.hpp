// Domain errors of ringside, carried as Result<T>. Errors of the operating system stay the error_code that
// Asio gave.
#pragma once

#include <boost/system/error_code.hpp>

namespace ringside {

enum class Errc {
  timed_out = 1,    // no answer before the deadline
  refused,          // nobody listens at the address
  connection_lost,  // the connection ended with the call open
  remote_error,     // the other side answered with an error frame
  bad_message,      // bytes that do not parse
  cancelled,        // this node has cancelled the operation
  too_large,        // over a limit of daemon/base/limits.hpp
  other_cluster,    // the peer at the address is not a member of this cluster
  oneself,          // this node itself listens at the address
  turned_away,      // the peer rejects this node, such as for a wrong cluster key or for not using TLS
};

boost::system::error_code make_error_code(Errc) noexcept;

}  // namespace ringside

template <>
struct boost::system::is_error_code_enum<ringside::Errc> : std::true_type {};
