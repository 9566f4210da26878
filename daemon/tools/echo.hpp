// The test app of `ringside echo` and `ringside dev`, which responds with a JSON description of each request.
// It reports the size of the request body, but discards its content.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "proto/http1/parser.hpp"

namespace ringside::tools {

// The protocol side of one connection, without I/O: consumes request bytes and produces response bytes.
class EchoConnection {
 public:
  explicit EchoConnection(std::string_view app_name) : app_name_(app_name) {}
  // Buffers `bytes`, which may end within a request, and responds to each complete request.
  void receive(std::string_view bytes);
  [[nodiscard]] const std::string& output() const { return output_; }
  // Discards the first `bytes` of output(), which the caller has sent.
  void sent(std::size_t bytes) { output_.erase(0, bytes); }
  [[nodiscard]] bool closing() const { return closing_; }  // close after the output has been sent

 private:
  // These two return false if they need more bytes, or have refused the request.
  bool read_head();
  bool read_body();
  bool refuse(const http1::Refusal&);  // responds with the parser's error; always returns false
  void respond(int status, std::string_view body);

  std::string app_name_;
  std::string input_, output_;
  http1::RequestParser parser_;
  http1::BodyReader body_;
  std::string response_;  // the unfinished response to the request whose body is being read
  std::uint64_t body_bytes_ = 0;
  bool in_body_ = false, keep_alive_ = true, is_head_request_ = false, is_http10_client_ = false,
       closing_ = false;
};

}  // namespace ringside::tools
