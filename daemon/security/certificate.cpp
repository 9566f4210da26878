#include "daemon/security/certificate.hpp"

#include <arpa/inet.h>
#include <openssl/x509v3.h>

#include <cstdlib>

#include "daemon/security/openssl_ptr.hpp"
#include "daemon/security/secret.hpp"

#pragma GCC diagnostic ignored "-Wold-style-cast"  // OpenSSL's macros use such casts

namespace ringside::security {
namespace {

using ExtensionPtr = std::unique_ptr<X509_EXTENSION, Release<X509_EXTENSION_free>>;
using NumberPtr = std::unique_ptr<BIGNUM, Release<BN_free>>;

constexpr long backdated_s = 3600;  // certificates are backdated, because members' clocks differ
constexpr long day_s = 24 * 3600;

// Aborts if an OpenSSL call has failed, which happens only if OpenSSL runs out of memory or cannot get random
// numbers.
void abort_unless(bool done) {
  if (!done) std::abort();
}

Identity pem_of(X509* certificate, EVP_PKEY* key) {
  const BioPtr certificate_text(BIO_new(BIO_s_mem())), key_text(BIO_new(BIO_s_mem()));
  abort_unless(certificate_text && PEM_write_bio_X509(certificate_text.get(), certificate) == 1);
  abort_unless(key_text &&
               PEM_write_bio_PrivateKey(key_text.get(), key, nullptr, nullptr, 0, nullptr, nullptr) == 1);
  return {std::string(written_to(certificate_text.get())), std::string(written_to(key_text.get()))};
}

void add_extension(X509* certificate, X509* issuer, int id, const char* value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const ExtensionPtr extension(X509V3_EXT_conf_nid(nullptr, &context, id, value));
  abort_unless(extension && X509_add_ext(certificate, extension.get(), -1) == 1);
}

// Creates an unsigned certificate without extensions.
CertificatePtr blank_certificate(EVP_PKEY* key, const std::string& name, int days) {
  CertificatePtr made(X509_new());
  abort_unless(made != nullptr && key != nullptr);
  auto serial = random_bytes<16>();
  serial[0] &= 0x7f;  // the serial number must be positive (RFC 5280 4.1.2.2)
  const NumberPtr number(BN_bin2bn(serial.data(), serial.size(), nullptr));
  abort_unless(X509_set_version(made.get(), X509_VERSION_3) == 1 &&
               BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(made.get())) != nullptr &&
               X509_gmtime_adj(X509_getm_notBefore(made.get()), -backdated_s) != nullptr &&
               X509_gmtime_adj(X509_getm_notAfter(made.get()), days * day_s) != nullptr &&
               X509_set_pubkey(made.get(), key) == 1 &&
               X509_NAME_add_entry_by_txt(X509_get_subject_name(made.get()), "CN", MBSTRING_UTF8,
                                          reinterpret_cast<const unsigned char*>(name.data()),
                                          static_cast<int>(name.size()), -1, 0) == 1);
  return made;
}

bool is_ipv4(const std::string& name) {
  in_addr address{};
  return ::inet_pton(AF_INET, name.c_str(), &address) == 1;
}

}  // namespace

Identity make_authority(const std::string& name, int days) {
  const KeyPtr key(EVP_EC_gen("P-256"));
  const auto made = blank_certificate(key.get(), name, days);
  abort_unless(X509_set_issuer_name(made.get(), X509_get_subject_name(made.get())) == 1);
  add_extension(made.get(), made.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  add_extension(made.get(), made.get(), NID_key_usage, "critical,keyCertSign,cRLSign");
  add_extension(made.get(), made.get(), NID_subject_key_identifier, "hash");
  abort_unless(X509_sign(made.get(), key.get(), EVP_sha256()) > 0);
  return pem_of(made.get(), key.get());
}

Result<Identity, std::string> make_member(const Identity& authority, const std::string& name, int days) {
  const CertificatePtr issuer = next_certificate(reader(authority.certificate).get());
  const KeyPtr issuer_key = read_private_key(authority.key);
  if (!issuer) return std::string("the CA certificate is not in PEM format");
  if (!issuer_key || X509_check_private_key(issuer.get(), issuer_key.get()) != 1)
    return std::string("the CA key does not match its certificate");
  const KeyPtr key(EVP_EC_gen("P-256"));
  const auto made = blank_certificate(key.get(), name, days);
  abort_unless(X509_set_issuer_name(made.get(), X509_get_subject_name(issuer.get())) == 1);
  add_extension(made.get(), issuer.get(), NID_basic_constraints, "critical,CA:FALSE");
  add_extension(made.get(), issuer.get(), NID_key_usage, "critical,digitalSignature");
  add_extension(made.get(), issuer.get(), NID_ext_key_usage, "serverAuth,clientAuth");
  // An HTTPS client (listen.tls) that dials an IP address ignores DNS names, so add the address too.
  const std::string names = "DNS:" + name + (is_ipv4(name) ? ",IP:" + name : "");
  add_extension(made.get(), issuer.get(), NID_subject_alt_name, names.c_str());
  add_extension(made.get(), issuer.get(), NID_authority_key_identifier, "keyid");
  abort_unless(X509_sign(made.get(), issuer_key.get(), EVP_sha256()) > 0);
  return pem_of(made.get(), key.get());
}

std::optional<std::int64_t> certificate_expiry(const std::string& pem) {
  const CertificatePtr certificate = next_certificate(reader(pem).get());
  const std::unique_ptr<ASN1_TIME, Release<ASN1_TIME_free>> epoch(ASN1_TIME_set(nullptr, 0));
  int days = 0, seconds = 0;
  if (!certificate || !epoch ||
      ASN1_TIME_diff(&days, &seconds, epoch.get(), X509_get0_notAfter(certificate.get())) != 1)
    return std::nullopt;
  return std::int64_t{days} * 86'400 + seconds;
}

}  // namespace ringside::security
