// TLS 1.3 between members, without I/O: a Tls has the credentials of this process, a TlsSession is one
// connection. Ciphertext and plaintext go in and out as bytes (OpenSSL on memory BIOs). A Tls is immutable
// and can be shared by threads; a session belongs to one thread at a time.
//
// With cluster keys both ends prove that they know the same key (external PSK with ephemeral Diffie-Hellman,
// RFC 8446 2.2), and no certificate is accepted. With certificates both ends have one that the cluster's CA
// has signed. No plaintext is returned before the other side has authenticated.
//
// The same classes serve HTTPS (listen.tls) and connect to such servers. There only the server has a
// certificate, and TLS 1.2 is accepted.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "daemon/base/limits.hpp"
#include "daemon/base/result.hpp"
#include "daemon/security/cluster_key.hpp"

namespace ringside::security {

inline constexpr char handshake_record = 0x16;  // first byte of a TLS connection (RFC 8446 5.1)

// The protocol inside TLS, agreed on in the handshake (ALPN, RFC 7301).
enum class Protocol : std::uint8_t {
  http2,   // "h2": forwarded requests
  gossip,  // "ringside-tchannel"
  calls,   // "ringside-calls": relayed TChannel calls
};

// Why a TLS connection failed, as an error_code: its message is one sentence with the cause and the remedy.
enum class TlsErrc {
  not_tls = 1,  // the other side does not use TLS
  closed,       // the other side closed the connection during the handshake
  refused,      // the other side refused this node
  unknown_key,  // this node does not have the other side's cluster key
  unverified,   // the other side has not proved that it has this node's key, or a trusted certificate
  untrusted,    // the certificate of an HTTPS server is not trusted
  wrong_name,   // the other side's certificate belongs to another member
  oneself,      // this node has connected to itself
  no_protocol,  // the other side supports none of this node's protocols inside TLS
  too_slow,     // the handshake took longer than limits::tls_handshake_time
  broken,       // data that cannot be decrypted, or is not TLS
};

const boost::system::error_category& tls_category() noexcept;
boost::system::error_code make_error_code(TlsErrc) noexcept;

class TlsSession {
 public:
  enum class State : std::uint8_t {
    handshake,
    open,
    ended,   // the other side has sent close_notify
    failed,  // error() says why; take_output() may still have an alert for the other side
  };
  struct Impl;  // defined in tls.cpp
  explicit TlsSession(std::unique_ptr<Impl>);
  ~TlsSession();

  // Takes ciphertext, which may be split anywhere. Afterwards check state(), read() and take_output().
  void receive(std::string_view ciphertext);
  // Copies up to `room` bytes of plaintext to `to`. Returns their number; 0: none has arrived.
  [[nodiscard]] std::size_t read(char* to, std::size_t room);
  void write(std::string_view plaintext);  // encrypts for take_output(); call it after the handshake
  void end();                              // sends close_notify after the last plaintext
  // Appends the ciphertext to send. On the dialling side, the first call starts the handshake.
  void take_output(std::string& ciphertext);

  [[nodiscard]] State state() const noexcept;
  [[nodiscard]] boost::system::error_code error() const noexcept;
  // error() with details, for the log: "...; the id of its key is 1a2b3c4d".
  [[nodiscard]] std::string why() const;
  [[nodiscard]] Protocol protocol() const noexcept;  // valid only in State::open, and not for HTTPS
  // The DNS names in the other side's certificate, after the handshake; empty with cluster keys.
  [[nodiscard]] const std::vector<std::string>& peer_names() const noexcept;

 private:
  std::unique_ptr<Impl> impl_;
};
using TlsSessionPtr = std::unique_ptr<TlsSession>;

struct CertificateFiles {  // the PEM texts, and their file names for use in error messages
  std::string ca, cert, key;
  std::string ca_file, cert_file, key_file;
};

class Tls;
using TlsPtr = std::shared_ptr<const Tls>;

class Tls {
 public:
  struct Impl;  // defined in tls.cpp
  // Creates credentials from at least one cluster key. `records_per_key`: how many records (16 KiB or less
  // each) are sent under one traffic key before it is renewed (RFC 8446 5.5).
  [[nodiscard]] static TlsPtr with_keys(ClusterKeys,
                                        std::uint64_t records_per_key = limits::tls_records_per_key);
  // Creates a member's credentials. The certificate must be signed by the CA and have the member's `name`
  // among its DNS names. The error is one sentence with file, cause and remedy.
  [[nodiscard]] static Result<TlsPtr, std::string> with_certificates(const CertificateFiles&,
                                                                     const std::string& name);
  // Creates the credentials of an HTTPS server, only for accept(). Its clients need no certificate, so `ca`
  // is unused. The error is one sentence.
  [[nodiscard]] static Result<TlsPtr, std::string> for_clients(const CertificateFiles&);
  // Creates the credentials of an HTTPS client, only for dial_server(). `ca`: the trusted authorities in PEM,
  // read from `ca_file`. If `ca_file` is empty, the host's authorities are trusted.
  [[nodiscard]] static Result<TlsPtr, std::string> of_client(const std::string& ca,
                                                             const std::string& ca_file);
  explicit Tls(Impl);

  // Starts a session to the member `name`, which the peer's certificate (if any) must list; empty: any name.
  [[nodiscard]] TlsSessionPtr dial(Protocol, const std::string& name = {}) const;
  // Connects to an HTTPS server, whose certificate must be valid for this name or IP address.
  [[nodiscard]] TlsSessionPtr dial_server(const std::string& host) const;
  [[nodiscard]] TlsSessionPtr accept() const;

 private:
  std::shared_ptr<const Impl> impl_;  // shared with the sessions
};

// How members connect to each other. Without `tls` all connections are plain.
struct PeerSecurity {
  TlsPtr tls;
  bool takes_plain = true;  // the peer port accepts connections without TLS
  bool dials_plain = true;
  [[nodiscard]] const Tls* dials_with() const noexcept { return dials_plain ? nullptr : tls.get(); }
};

}  // namespace ringside::security

template <>
struct boost::system::is_error_code_enum<ringside::security::TlsErrc> : std::true_type {};
