// TLS on OpenSSL's memory BIOs, for HTTPS and for connections between members. Members authenticate each
// other with certificates or with a cluster key, a secret that all of them share.
#include "daemon/security/tls.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <optional>
#include <utility>

#include "daemon/security/openssl_ptr.hpp"
#include "daemon/security/secret.hpp"

#pragma GCC diagnostic ignored "-Wold-style-cast"  // OpenSSL's macros use such casts

namespace ringside::security {
namespace {

using SslPtr = std::unique_ptr<SSL, Release<SSL_free>>;
using ContextPtr = std::unique_ptr<SSL_CTX, Release<SSL_CTX_free>>;
using NamesPtr = std::unique_ptr<GENERAL_NAMES, Release<GENERAL_NAMES_free>>;

// The only cipher suite between members. SHA-256 is the default hash of a pre-shared key (PSK, RFC 8446
// 4.2.11), and OpenSSL accepts the PSK with no other hash.
constexpr const char* suite = "TLS_AES_128_GCM_SHA256";
constexpr std::array<unsigned char, 2> suite_id = {0x13, 0x01};

// The ALPN names, in the order of the enum Protocol.
constexpr std::array<std::string_view, 3> protocols{"h2", "ringside-tchannel", "ringside-calls"};

// Boost's base class has no virtual destructor. That is harmless: no category is deleted via a base pointer.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wnon-virtual-dtor"
class Category final : public boost::system::error_category {
 public:
  const char* name() const noexcept override { return "tls"; }
  std::string message(int value) const override {
    switch (static_cast<TlsErrc>(value)) {
      case TlsErrc::not_tls:
        return "the other side does not speak TLS; give it the same security.cluster_key_file, or set "
               "security.tls.plain: dial on this member while you migrate to TLS";
      case TlsErrc::closed:
        return "the other side closed the connection during the TLS handshake; its log says why, and it "
               "cannot use TLS if it has no security.cluster_key_file";
      case TlsErrc::refused:
        return "the other side refused this member's cluster key or certificate; its log says why. Both need "
               "the same security.cluster_key_file (or security.tls.ca)";
      case TlsErrc::unknown_key:
        return "the other side uses a cluster key that this member does not have; give both the same "
               "security.cluster_key_file";
      case TlsErrc::unverified:
        return "the other side has not proved that it belongs to the cluster; both need the same "
               "security.cluster_key_file, or currently valid certificates from the same security.tls.ca";
      case TlsErrc::untrusted: return "the server's certificate is not trusted";
      case TlsErrc::wrong_name:
        return "the other side's certificate belongs to a different member; its DNS names must include its "
               "node.name";
      case TlsErrc::oneself: return "the other side is this member itself";
      case TlsErrc::no_protocol: return "the other side supports none of ringside's protocols inside TLS";
      case TlsErrc::too_slow: return "the TLS handshake timed out";
      case TlsErrc::broken: return "the other side sent invalid TLS data";
    }
    return "unknown error";
  }
};
#pragma GCC diagnostic pop

// Wraps a cluster key in an SSL_SESSION, the form in which OpenSSL takes a pre-shared key (PSK).
SSL_SESSION* psk_session(SSL* ssl, const ClusterKey& key) {
  SSL_SESSION* session = SSL_SESSION_new();
  if (session == nullptr) return nullptr;
  if (SSL_SESSION_set1_master_key(session, key.bytes.data(), key.bytes.size()) == 1 &&
      SSL_SESSION_set_cipher(session, SSL_CIPHER_find(ssl, suite_id.data())) == 1 &&
      SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) == 1)
    return session;
  SSL_SESSION_free(session);
  return nullptr;
}

std::string first_openssl_error() {
  std::array<char, 256> text{};
  ERR_error_string_n(ERR_peek_error(), text.data(), text.size());
  return text.data();
}

std::vector<std::string> dns_names(X509* certificate) {
  std::vector<std::string> found;
  const NamesPtr names(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type != GEN_DNS) continue;
    found.emplace_back(reinterpret_cast<const char*>(ASN1_STRING_get0_data(name->d.dNSName)),
                       static_cast<std::size_t>(ASN1_STRING_length(name->d.dNSName)));
  }
  return found;
}

bool contains_name(const std::vector<std::string>& names, const std::string& name) {
  return std::ranges::find(names, name) != names.end();
}

}  // namespace

const boost::system::error_category& tls_category() noexcept {
  static const Category category;
  return category;
}

boost::system::error_code make_error_code(TlsErrc code) noexcept {
  return {static_cast<int>(code), tls_category()};
}

// How the other side authenticates.
enum class Authentication : std::uint8_t {
  keys,
  certificates,
  server,  // as in https://: only the accepting side has a certificate
};

struct Tls::Impl {
  Authentication authentication = Authentication::keys;
  ContextPtr client{}, server{};
  ClusterKeys keys{};      // empty if certificates are used
  std::string instance{};  // random id, sent as SNI to detect that a node dials itself (decisions/0040)
  std::uint64_t records_per_key = limits::tls_records_per_key;
};

struct TlsSession::Impl {
  Impl(std::shared_ptr<const Tls::Impl> owner, SSL_CTX* context, std::string wanted)
      : tls(std::move(owner)), ssl(SSL_new(context)), expected_name(std::move(wanted)) {
    if (!ssl) std::abort();  // out of memory
    in = BIO_new(BIO_s_mem());
    out = BIO_new(BIO_s_mem());
    if (in == nullptr || out == nullptr) std::abort();
    SSL_set_bio(ssl.get(), in, out);
    SSL_set_app_data(ssl.get(), this);
  }

  void advance_handshake() {
    if (state != State::handshake) return;
    ERR_clear_error();
    const int result = SSL_do_handshake(ssl.get());
    if (result == 1) return verify_peer_and_open();
    if (SSL_get_error(ssl.get(), result) != SSL_ERROR_WANT_READ) fail(last_error_code());
  }

  // After the handshake, checks the other side's identity and the agreed protocol, and opens the session.
  void verify_peer_and_open() {
    if (tls->authentication == Authentication::server) {  // HTTPS needs no checks beyond those of OpenSSL
      state = State::open;
      return;
    }
    if (tls->authentication == Authentication::keys) {
      if (SSL_session_reused(ssl.get()) != 1) return fail(TlsErrc::unverified);
    } else {
      const CertificatePtr shown(SSL_get1_peer_certificate(ssl.get()));
      if (!shown || SSL_get_verify_result(ssl.get()) != X509_V_OK) return fail(TlsErrc::unverified);
      names = dns_names(shown.get());
      if (!expected_name.empty() && !contains_name(names, expected_name)) return fail(TlsErrc::wrong_name);
    }
    const unsigned char* chosen = nullptr;
    unsigned int size = 0;
    SSL_get0_alpn_selected(ssl.get(), &chosen, &size);
    const std::string_view name(reinterpret_cast<const char*>(chosen), size);
    const auto known = std::ranges::find(protocols, name);
    if (known == protocols.end()) return fail(TlsErrc::no_protocol);
    protocol = static_cast<Protocol>(known - protocols.begin());
    state = State::open;
  }

  // Translates OpenSSL's last error to a TlsErrc.
  TlsErrc last_error_code() {
    if (fault) return *fault;
    const auto code = ERR_peek_error();
    if (ERR_GET_LIB(code) == ERR_LIB_SSL) {
      const int reason = ERR_GET_REASON(code);
      // refuse_own_client_hello() sends this alert if the SNI is the server's own id, so this node has
      // dialled itself.
      if (reason == SSL_R_TLSV1_UNRECOGNIZED_NAME) return TlsErrc::oneself;
      if (reason >= SSL_AD_REASON_OFFSET) return TlsErrc::refused;  // the other side sent an alert
      switch (reason) {
        case SSL_R_WRONG_VERSION_NUMBER:
        case SSL_R_HTTP_REQUEST:
        case SSL_R_HTTPS_PROXY_REQUEST:
        case SSL_R_PACKET_LENGTH_TOO_LONG:
          return state == State::handshake ? TlsErrc::not_tls : TlsErrc::broken;
        case SSL_R_CERTIFICATE_VERIFY_FAILED:
        case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
        case SSL_R_BAD_PSK:
        case SSL_R_BINDER_DOES_NOT_VERIFY:
        case SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM:
        case SSL_R_NO_SHARED_CIPHER:
          return tls->authentication == Authentication::server ? TlsErrc::untrusted : TlsErrc::unverified;
        case SSL_R_NO_APPLICATION_PROTOCOL: return TlsErrc::no_protocol;
        default: break;
      }
    }
    if (const char* text = ERR_reason_error_string(code)) detail = text;
    return TlsErrc::broken;
  }

  void fail(TlsErrc why) {
    if (const long verdict = SSL_get_verify_result(ssl.get());
        (why == TlsErrc::unverified || why == TlsErrc::untrusted) && verdict != X509_V_OK)
      detail = X509_verify_cert_error_string(verdict);
    ERR_clear_error();
    error = why;
    state = State::failed;
  }

  const std::shared_ptr<const Tls::Impl> tls;
  SslPtr ssl;
  BIO* in = nullptr;  // `ssl` owns `in` and `out`
  BIO* out = nullptr;
  std::string expected_name;  // the name that the other side's certificate must have; empty: any
  State state = State::handshake;
  Protocol protocol = Protocol::http2;
  boost::system::error_code error;
  std::optional<TlsErrc> fault;       // set by a handshake callback; more precise than OpenSSL's error
  std::string detail;                 // the cause of `error`, for the log
  std::string peer_key_id;            // id of the cluster key that the other side offered
  std::vector<std::string> names;     // the DNS names in the other side's certificate
  std::uint64_t records_written = 0;  // records sent with the current traffic key
};

namespace {

TlsSession::Impl& session_of(const SSL* ssl) {
  return *static_cast<TlsSession::Impl*>(SSL_get_app_data(ssl));
}

// OpenSSL calls this on the dialling side to get the pre-shared key. After a HelloRetryRequest, `digest` is
// the hash that the server chose. The key works only with SHA-256, so any other hash fails the handshake.
int provide_client_psk(SSL* ssl, const EVP_MD* digest, const unsigned char** id, std::size_t* size,
                       SSL_SESSION** out) {
  const ClusterKey& key = session_of(ssl).tls->keys.front();
  if (digest != nullptr && EVP_MD_get_type(digest) != NID_sha256) return 0;
  *out = psk_session(ssl, key);
  *id = reinterpret_cast<const unsigned char*>(key.id.data());
  *size = key.id.size();
  return *out == nullptr ? 0 : 1;
}

// OpenSSL calls this on the accepting side to find the cluster key whose id the client has offered. For an
// unknown id, OpenSSL falls back to a certificate handshake, which fails because this server has no
// certificate.
int find_server_psk(SSL* ssl, const unsigned char* id, std::size_t size, SSL_SESSION** out) {
  auto& session = session_of(ssl);
  const std::string_view wanted(reinterpret_cast<const char*>(id), size);
  const auto key = std::ranges::find(session.tls->keys, wanted, &ClusterKey::id);
  *out = nullptr;
  if (key == session.tls->keys.end()) {
    session.fault = TlsErrc::unknown_key;
    const bool shown =
        wanted.size() <= 16 && std::ranges::all_of(wanted, [](char c) { return c > 0x20 && c < 0x7f; });
    session.peer_key_id = shown ? wanted : "not one of ringside's";
    return 1;
  }
  session.peer_key_id = key->id;
  *out = psk_session(ssl, *key);
  return *out == nullptr ? 0 : 1;
}

// Runs on the accepting side, and refuses a ClientHello that comes from this same process. Otherwise an
// attacker could reflect a member's connection back to it, and the member would mistake itself for a peer
// (the Selfie attack on PSKs).
int refuse_own_client_hello(SSL* ssl, int*, void*) {
  auto& session = session_of(ssl);
  const char* name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
  if (name == nullptr || session.tls->instance != name) return SSL_TLSEXT_ERR_OK;
  session.fault = TlsErrc::oneself;
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

int choose_protocol(SSL* ssl, const unsigned char** out, unsigned char* size, const unsigned char* offered,
                    unsigned int offered_size, void*) {
  for (unsigned int i = 0; i + 1 <= offered_size && i + 1 + offered[i] <= offered_size; i += 1 + offered[i]) {
    const std::string_view name(reinterpret_cast<const char*>(offered + i + 1), offered[i]);
    if (std::ranges::find(protocols, name) == protocols.end()) continue;
    *out = offered + i + 1;
    *size = offered[i];
    return SSL_TLSEXT_ERR_OK;
  }
  session_of(ssl).fault = TlsErrc::no_protocol;
  return SSL_TLSEXT_ERR_ALERT_FATAL;
}

ContextPtr new_context(const SSL_METHOD* method) {
  ContextPtr made(SSL_CTX_new(method));
  if (!made) std::abort();
  SSL_CTX* context = made.get();
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_ciphersuites(context, suite);
  SSL_CTX_set1_groups_list(context, "X25519");
  // Connections are never resumed: no tickets, no cache, no early data.
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION);
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_max_early_data(context, 0);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  // With cluster keys no CA is trusted, so the peer cannot present a certificate in place of the key.
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return made;
}

Tls::Impl new_member_contexts() {
  Tls::Impl impl;
  impl.client = new_context(TLS_client_method());
  impl.server = new_context(TLS_server_method());
  // OpenSSL needs a session id context to verify clients. It is set only on the server, because it breaks PSK
  // clients.
  constexpr std::array<unsigned char, 8> id_context = {'r', 'i', 'n', 'g', 's', 'i', 'd', 'e'};
  SSL_CTX_set_session_id_context(impl.server.get(), id_context.data(), id_context.size());
  SSL_CTX_set_alpn_select_cb(impl.server.get(), choose_protocol, nullptr);
  SSL_CTX_set_tlsext_servername_callback(impl.server.get(), refuse_own_client_hello);
  impl.instance = hex(random_bytes<16>()) + ".ringside";
  return impl;
}

std::vector<CertificatePtr> all_certificates(BIO* bio) {
  std::vector<CertificatePtr> found;
  while (auto next = next_certificate(bio)) found.push_back(std::move(next));
  ERR_clear_error();
  return found;
}

// Loads a certificate and its key into the context. Returns an error message, or an empty string on success.
// Unless `name` is empty, the certificate must list it among its DNS names.
std::string load_certificate(SSL_CTX* context, const CertificateFiles& files, const std::string& name) {
  ERR_clear_error();
  const auto cert = reader(files.cert);
  const CertificatePtr leaf_certificate = next_certificate(cert.get());
  if (!leaf_certificate)
    return files.cert_file + " contains no PEM certificate (" + first_openssl_error() + ")";
  const KeyPtr private_key = read_private_key(files.key);
  if (!private_key && files.key.find("ENCRYPTED") != files.key.npos)
    return files.key_file + " is protected by a passphrase, which a daemon cannot enter; `openssl pkey -in " +
           files.key_file + " -out NEW` removes it";
  if (!private_key) return files.key_file + " contains no PEM private key (" + first_openssl_error() + ")";
  if (!name.empty() && !contains_name(dns_names(leaf_certificate.get()), name))
    return files.cert_file + " is not for this member: no DNS name in it is its node.name, " + name +
           "; `ringside cert node " + name + "` creates one";
  if (SSL_CTX_use_certificate(context, leaf_certificate.get()) != 1)
    return files.cert_file + " cannot be used: " + first_openssl_error();
  for (const auto& each : all_certificates(cert.get())) SSL_CTX_add1_chain_cert(context, each.get());
  if (SSL_CTX_use_PrivateKey(context, private_key.get()) != 1 || SSL_CTX_check_private_key(context) != 1)
    return files.key_file + " is not the key of " + files.cert_file + "; use a matching certificate and key";
  return "";
}

// Loads the CAs, one of which must have signed the other side's certificate. Returns an error message, or an
// empty string on success.
std::string load_trusted_cas(SSL_CTX* context, const std::string& ca, const std::string& ca_file) {
  const auto authorities = all_certificates(reader(ca).get());
  if (authorities.empty()) return ca_file + " contains no PEM certificate";
  for (const auto& each : authorities) X509_STORE_add_cert(SSL_CTX_get_cert_store(context), each.get());
  return "";
}

// ALPN callback: chooses HTTP/2 or HTTP/1.1 from the client's offer. The choice only informs the client;
// ringside detects the protocol from the client's first bytes, as it does without TLS.
int choose_http(SSL*, const unsigned char** out, unsigned char* size, const unsigned char* offered,
                unsigned int offered_size, void*) {
  constexpr std::string_view supported("\x02h2\x08http/1.1", 12);
  unsigned char* chosen = nullptr;
  const int found =
      SSL_select_next_proto(&chosen, size, reinterpret_cast<const unsigned char*>(supported.data()),
                            static_cast<unsigned int>(supported.size()), offered, offered_size);
  *out = chosen;
  return found == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

// Fails the session if the client asks for a renegotiation. OpenSSL would only refuse with a warning alert
// and carry on, and those alerts could pile up in the output buffer.
void end_at_renegotiation(const SSL* ssl, int where, int alert) {
  if (where != SSL_CB_WRITE_ALERT || (alert & 0xff) != SSL_AD_NO_RENEGOTIATION) return;
  auto& session = session_of(ssl);
  session.detail = "it has asked for a renegotiation";
  session.fail(TlsErrc::broken);
  BIO_reset(session.in);
}

ContextPtr new_http_context(const SSL_METHOD* method) {
  ContextPtr made(SSL_CTX_new(method));
  if (!made) std::abort();
  SSL_CTX_set_min_proto_version(made.get(), TLS1_2_VERSION);
  SSL_CTX_set_options(made.get(),
                      SSL_OP_NO_COMPRESSION | SSL_OP_NO_RENEGOTIATION | SSL_OP_CIPHER_SERVER_PREFERENCE);
  SSL_CTX_set_mode(made.get(), SSL_MODE_RELEASE_BUFFERS);
  return made;
}

}  // namespace

TlsSession::TlsSession(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
TlsSession::~TlsSession() = default;

void TlsSession::receive(std::string_view ciphertext) {
  if (impl_->state == State::failed || impl_->state == State::ended) return;
  BIO_write(impl_->in, ciphertext.data(), static_cast<int>(ciphertext.size()));
  impl_->advance_handshake();
}

std::size_t TlsSession::read(char* to, std::size_t room) {
  if (impl_->state != State::open) return 0;
  ERR_clear_error();
  std::size_t count = 0;
  if (SSL_read_ex(impl_->ssl.get(), to, room, &count) == 1) return count;
  switch (SSL_get_error(impl_->ssl.get(), 0)) {
    case SSL_ERROR_WANT_READ: break;
    case SSL_ERROR_ZERO_RETURN: impl_->state = State::ended; break;
    default: impl_->fail(impl_->last_error_code()); break;
  }
  return 0;
}

void TlsSession::write(std::string_view plaintext) {
  if (plaintext.empty() || impl_->state == State::handshake || impl_->state == State::failed) return;
  ERR_clear_error();
  constexpr std::size_t record_bytes = 16 * 1024;
  const std::uint64_t records = (plaintext.size() + record_bytes - 1) / record_bytes;
  if (impl_->records_written + records > impl_->tls->records_per_key &&
      SSL_version(impl_->ssl.get()) == TLS1_3_VERSION) {
    SSL_key_update(impl_->ssl.get(), SSL_KEY_UPDATE_NOT_REQUESTED);
    impl_->records_written = 0;
  }
  impl_->records_written += records;
  std::size_t count = 0;
  if (SSL_write_ex(impl_->ssl.get(), plaintext.data(), plaintext.size(), &count) != 1)
    impl_->fail(TlsErrc::broken);
}

void TlsSession::end() {
  if (impl_->state != State::open && impl_->state != State::ended) return;
  ERR_clear_error();
  SSL_shutdown(impl_->ssl.get());
}

void TlsSession::take_output(std::string& ciphertext) {
  impl_->advance_handshake();  // on the dialling side, the first call produces the ClientHello
  const std::string_view bytes = written_to(impl_->out);
  if (bytes.empty()) return;
  ciphertext += bytes;
  BIO_reset(impl_->out);
}

TlsSession::State TlsSession::state() const noexcept {
  return impl_->state;
}
boost::system::error_code TlsSession::error() const noexcept {
  return impl_->error;
}
Protocol TlsSession::protocol() const noexcept {
  return impl_->protocol;
}
const std::vector<std::string>& TlsSession::peer_names() const noexcept {
  return impl_->names;
}

std::string TlsSession::why() const {
  // The standard messages for these errors give advice about cluster keys, which doesn't apply to an HTTPS
  // server.
  if (impl_->tls->authentication == Authentication::server && SSL_is_server(impl_->ssl.get()) == 0) {
    if (impl_->error == TlsErrc::not_tls)
      return "the server does not speak TLS; use http://, or another port";
    if (impl_->error == TlsErrc::refused || impl_->error == TlsErrc::oneself)
      return "the server refused the TLS connection; its log says why";
  }
  std::string text = impl_->error.message();
  if (impl_->error == TlsErrc::unknown_key) text += "; the id of its key is " + impl_->peer_key_id;
  if (!impl_->expected_name.empty()) text += "; expected " + impl_->expected_name;
  if (!impl_->detail.empty()) text += " (" + impl_->detail + ")";
  return text;
}

Tls::Tls(Impl impl) : impl_(std::make_shared<const Impl>(std::move(impl))) {}

TlsSessionPtr Tls::dial(Protocol protocol, const std::string& name) const {
  auto session = std::make_unique<TlsSession::Impl>(impl_, impl_->client.get(), name);
  SSL* ssl = session->ssl.get();
  std::string offer(protocols[static_cast<std::size_t>(protocol)]);
  offer.insert(offer.begin(), static_cast<char>(offer.size()));
  SSL_set_alpn_protos(ssl, reinterpret_cast<const unsigned char*>(offer.data()),
                      static_cast<unsigned int>(offer.size()));
  SSL_set_tlsext_host_name(ssl, impl_->instance.c_str());
  SSL_set_connect_state(ssl);
  return std::make_unique<TlsSession>(std::move(session));
}

TlsSessionPtr Tls::accept() const {
  auto session = std::make_unique<TlsSession::Impl>(impl_, impl_->server.get(), "");
  SSL_set_accept_state(session->ssl.get());
  return std::make_unique<TlsSession>(std::move(session));
}

TlsPtr Tls::with_keys(ClusterKeys keys, std::uint64_t records_per_key) {
  auto impl = new_member_contexts();
  impl.keys = std::move(keys);
  impl.records_per_key = records_per_key;
  SSL_CTX_set_psk_use_session_callback(impl.client.get(), provide_client_psk);
  SSL_CTX_set_psk_find_session_callback(impl.server.get(), find_server_psk);
  return std::make_shared<const Tls>(std::move(impl));
}

Result<TlsPtr, std::string> Tls::with_certificates(const CertificateFiles& files, const std::string& name) {
  auto impl = new_member_contexts();
  impl.authentication = Authentication::certificates;
  for (SSL_CTX* context : {impl.client.get(), impl.server.get()}) {
    if (auto fault = load_certificate(context, files, name); !fault.empty()) return fault;
    if (auto fault = load_trusted_cas(context, files.ca, files.ca_file); !fault.empty()) return fault;
  }
  return std::make_shared<const Tls>(std::move(impl));
}

Result<TlsPtr, std::string> Tls::for_https_server(const CertificateFiles& files) {
  Tls::Impl impl{.authentication = Authentication::server};
  impl.server = new_http_context(TLS_server_method());
  SSL_CTX_set_alpn_select_cb(impl.server.get(), choose_http, nullptr);
  SSL_CTX_set_info_callback(impl.server.get(), end_at_renegotiation);
  if (auto fault = load_certificate(impl.server.get(), files, ""); !fault.empty()) return fault;
  return std::make_shared<const Tls>(std::move(impl));
}

// Trusts the system's CAs. The release archive and the container image include Debian's build of OpenSSL,
// whose default CA folder doesn't exist on other distributions, so their usual CA bundles are tried as a
// fallback.
static void trust_system_cas(SSL_CTX* context) {
  SSL_CTX_set_default_verify_paths(context);
  if (::access(X509_get_default_cert_dir(), F_OK) == 0 || std::getenv("SSL_CERT_FILE") != nullptr ||
      std::getenv("SSL_CERT_DIR") != nullptr)
    return;
  for (const char* bundle :
       {"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem"}) {
    if (SSL_CTX_load_verify_file(context, bundle) == 1) break;
  }
  ERR_clear_error();
}

Result<TlsPtr, std::string> Tls::for_https_client(const std::string& ca, const std::string& ca_file) {
  Tls::Impl impl{.authentication = Authentication::server};
  impl.client = new_http_context(TLS_client_method());
  SSL_CTX_set_verify(impl.client.get(), SSL_VERIFY_PEER, nullptr);
  if (ca_file.empty())
    trust_system_cas(impl.client.get());
  else if (auto fault = load_trusted_cas(impl.client.get(), ca, ca_file); !fault.empty())
    return fault;
  return std::make_shared<const Tls>(std::move(impl));
}

TlsSessionPtr Tls::dial_server(const std::string& host) const {
  auto session = std::make_unique<TlsSession::Impl>(impl_, impl_->client.get(), "");
  SSL* ssl = session->ssl.get();
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) != 1) {
    ERR_clear_error();
    SSL_set1_host(ssl, host.c_str());
    SSL_set_tlsext_host_name(ssl, host.c_str());
  }
  SSL_set_connect_state(ssl);
  return std::make_unique<TlsSession>(std::move(session));
}

}  // namespace ringside::security
