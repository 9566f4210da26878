// Why a TLS connection failed, as an error_code: its message is one sentence with the cause and the remedy.
#pragma once

#include <boost/system/error_code.hpp>

namespace ringside::security {

enum class TlsErrc {
  not_tls = 1,  // the other side does not use TLS
  closed,       // it closed the connection during the handshake
  refused,      // it refused this node
  unknown_key,  // this node does not have its cluster key
  unverified,   // it has not proved that it knows this node's key, or its certificate is not trusted
  untrusted,    // the certificate of an HTTPS server is not trusted
  wrong_name,   // its certificate belongs to another member
  oneself,      // this node has connected to itself
  no_protocol,  // it supports none of this node's protocols inside TLS
  too_slow,     // the handshake took longer than limits::tls_handshake_time
  broken,       // data that cannot be decrypted, or is not TLS
};

const boost::system::error_category& tls_category() noexcept;
boost::system::error_code make_error_code(TlsErrc) noexcept;

}  // namespace ringside::security

template <>
struct boost::system::is_error_code_enum<ringside::security::TlsErrc> : std::true_type {};
