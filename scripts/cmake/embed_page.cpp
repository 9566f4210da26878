// A build tool: converts daemon/api/page.html into a C++ file that contains it, with a Content-Security-Policy that allows
// its script and its style, and nothing else. The page has one element of each.
//
//   embed_page page.html page.cpp
#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>

namespace {

std::string read(const char* path) {
  std::ifstream in(path);
  std::ostringstream text;
  text << in.rdbuf();
  if (!in || text.str().empty()) throw std::runtime_error("cannot be read, or is empty");
  return text.str();
}

// CSP level 3, section 2.3.1: the digest of the text between the tags, in base64.
std::string digest_of(std::string_view page, const std::string& element) {
  const std::string open = "<" + element + ">", close = "</" + element + ">";
  const auto begin = page.find(open), end = page.find(close);
  if (begin == page.npos || end == page.npos || page.find(open, begin + 1) != page.npos)
    throw std::runtime_error("needs one " + open + " element without attributes");
  const auto text = page.substr(begin + open.size(), end - begin - open.size());
  std::array<unsigned char, 32> digest{};
  std::array<unsigned char, 45> base64{};
  if (EVP_Digest(text.data(), text.size(), digest.data(), nullptr, EVP_sha256(), nullptr) != 1)
    throw std::runtime_error("SHA-256 failed");
  const int length = EVP_EncodeBlock(base64.data(), digest.data(), digest.size());
  return "'sha256-" + std::string(base64.begin(), base64.begin() + length) + "'";
}

// Pieces side by side are one literal: compilers warn about a long one.
std::string literal(std::string_view text) {
  constexpr std::size_t piece = 16'000;
  std::string out;
  for (; !text.empty(); text.remove_prefix(std::min(piece, text.size())))
    out += "R\"_page_(" + std::string(text.substr(0, piece)) + ")_page_\"\n";
  return out;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) {
    std::cerr << "usage: embed_page page.html page.cpp\n";
    return 2;
  }
  try {
    const std::string page = read(argv[1]);
    const std::string policy = "default-src 'none'; connect-src 'self'; img-src data:; script-src " + digest_of(page, "script") +
                               "; style-src " + digest_of(page, "style") +
                               "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    std::ofstream out(argv[2]);
    out << "// Made from daemon/api/page.html by scripts/cmake/embed_page.cpp.\n"
           "#include \"daemon/api/embedded.hpp\"\n\n"
           "std::string_view ringside::api::ui_html() noexcept {\n  return "
        << literal(page) << ";\n}\nstd::string_view ringside::api::ui_policy() noexcept {\n  return \"" << policy << "\";\n}\n";
    if (!out.flush()) throw std::runtime_error(std::string("cannot write ") + argv[2]);
  } catch (const std::exception& error) {
    std::cerr << argv[1] << ": " << error.what() << '\n';
    return 1;
  }
}
