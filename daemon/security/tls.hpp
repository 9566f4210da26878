// TLS 1.3 between members, without any I/O. A Tls holds this process's credentials, and a TlsSession holds
// the state of one connection. The caller passes ciphertext and plaintext in and out as bytes (OpenSSL runs
// on memory BIOs). A Tls is immutable and can be shared between threads, but a session may be used by only
// one thread at a time.
//
// With cluster keys (secrets that all members share), both ends prove that they know the same key (external
// PSK with ephemeral Diffie-Hellman, RFC 8446 2.2), and no certificate is accepted. With certificates, each
// end presents a certificate signed by the cluster's CA. No plaintext is returned before the other side has
// authenticated.
//
// The same classes are used to serve HTTPS (listen.tls) and to connect to HTTPS servers. In that case only
// the server has a certificate, and TLS 1.2 is accepted too.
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

// Why a TLS connection failed. The message of the error_code is one sentence with the cause and the remedy.
enum class TlsErrc {
  not_tls = 1,  // the other side does not use TLS
  closed,       // the other side closed the connection during the handshake
  refused,      // the other side refused this node
  unknown_key,  // this node does not have the other side's cluster key
  unverified,   // the other side proved neither a shared cluster key nor a trusted certificate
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
    failed,  // see error(); take_output() may still return an alert for the other side
  };
  struct Impl;  // defined in tls.cpp
  explicit TlsSession(std::unique_ptr<Impl>);
  ~TlsSession();

  // Takes ciphertext, which may be split anywhere. Afterwards check state(), read() and take_output().
  void receive(std::string_view ciphertext);
  // Copies up to `room` bytes of plaintext to `to`. Returns the number of bytes, or 0 if none are available.
  [[nodiscard]] std::size_t read(char* to, std::size_t room);
  void write(std::string_view plaintext);  // encrypts for take_output(); call it after the handshake
  void end();                              // sends close_notify after the last plaintext
  // Appends the ciphertext to send. On the dialling side, the first call starts the handshake.
  void take_output(std::string& ciphertext);

  [[nodiscard]] State state() const noexcept;
  [[nodiscard]] boost::system::error_code error() const noexcept;
  // The message of error() plus details for the log, such as "...; the id of its key is 1a2b3c4d".
  [[nodiscard]] std::string why() const;
  [[nodiscard]] Protocol protocol() const noexcept;  // valid only in State::open, and not for HTTPS
  // The DNS names in the other side's certificate. Valid after the handshake, and empty if cluster keys are
  // used.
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
  // Creates credentials from at least one cluster key. `records_per_key` is the number of TLS records (up to
  // 16 KiB each) that are sent before the traffic key is renewed (RFC 8446 5.5).
  [[nodiscard]] static TlsPtr with_keys(ClusterKeys,
                                        std::uint64_t records_per_key = limits::tls_records_per_key);
  // Creates a member's credentials. The certificate must be signed by the CA and have the member's `name`
  // among its DNS names. The error is one sentence with file, cause and remedy.
  [[nodiscard]] static Result<TlsPtr, std::string> with_certificates(const CertificateFiles&,
                                                                     const std::string& name);
  // Creates the credentials of an HTTPS server, which support only accept(). Clients need no certificate, so
  // `ca` is unused. The error is one sentence.
  [[nodiscard]] static Result<TlsPtr, std::string> for_https_server(const CertificateFiles&);
  // Creates the credentials of an HTTPS client, which support only dial_server(). `ca` holds the trusted CA
  // certificates in PEM format, as read from `ca_file`. If `ca_file` is empty, the system's CAs are trusted.
  [[nodiscard]] static Result<TlsPtr, std::string> for_https_client(const std::string& ca,
                                                                    const std::string& ca_file);
  explicit Tls(Impl);

  // Starts a session with the member `name`. If certificates are used, the peer's certificate must list that
  // name. An empty `name` accepts any member.
  [[nodiscard]] TlsSessionPtr dial(Protocol, const std::string& name = {}) const;
  // Starts a session with an HTTPS server, whose certificate must be valid for this host name or IP address.
  [[nodiscard]] TlsSessionPtr dial_server(const std::string& host) const;
  [[nodiscard]] TlsSessionPtr accept() const;

 private:
  std::shared_ptr<const Impl> impl_;  // shared with the sessions
};

// The TLS policy for connections between members. If `tls` is null, all connections are unencrypted.
struct PeerSecurity {
  TlsPtr tls;
  bool takes_plain = true;  // the peer port accepts connections without TLS
  bool dials_plain = true;  // outgoing connections do not use TLS
  // The credentials for outgoing connections; null: they don't use TLS.
  [[nodiscard]] const Tls* dials_with() const noexcept { return dials_plain ? nullptr : tls.get(); }
};

}  // namespace ringside::security

template <>
struct boost::system::is_error_code_enum<ringside::security::TlsErrc> : std::true_type {};
