// An app with an actor that counts its calls, as one written with an SDK of Dapr does it: the sidecar has the state, which is read
// when the actor becomes active and saved in each call. usage: bench_actor_app PORT SIDECAR_PORT
#include <array>
#include <charconv>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "tests/bench/http_answer.hpp"
#include "tests/bench/socket.hpp"

namespace {

struct Message {
  std::string head, body;
};

// Takes a message from the front of the input. Without Content-Length it has no body.
std::optional<Message> take_message(std::string& input) {
  const std::size_t end = input.find("\r\n\r\n");
  if (end == std::string::npos) return std::nullopt;
  const std::size_t length = bench::content_length(std::string_view(input).substr(0, end)).value_or(0);
  if (input.size() < end + 4 + length) return std::nullopt;
  Message message{input.substr(0, end), input.substr(end + 4, length)};
  input.erase(0, end + 4 + length);
  return message;
}

std::string response(int status, std::string_view body) {
  return "HTTP/1.1 " + std::to_string(status) +
         " X\r\nContent-Type: application/json\r\nContent-Length: " + std::to_string(body.size()) +
         "\r\n\r\n" + std::string(body);
}

std::map<std::string, long> counters;  // of the active actors

// A connection of the sidecar to this app, and one back. On each there is at most one request at a time.
class Pair {
 public:
  Pair(int epoll, int caller, std::uint16_t sidecar) : epoll_(epoll), caller_{*this, caller}, port_(sidecar) {
    bench::watch(epoll, caller, &caller_);
  }
  ~Pair() {
    close(caller_.fd);
    if (sidecar_.fd >= 0) close(sidecar_.fd);
  }
  Pair(const Pair&) = delete;
  Pair& operator=(const Pair&) = delete;

  struct End {
    Pair& pair;
    int fd;
    std::string input{};
  };

  // False: the connection from the sidecar is over.
  bool receive(End& end) {
    std::array<char, 16384> chunk;
    const ssize_t got = read(end.fd, chunk.data(), chunk.size());
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) return true;
    if (got <= 0) {
      if (&end == &caller_) return false;
      close(end.fd);  // it was idle for long
      end.fd = -1;
      return !is_asking_;
    }
    end.input.append(chunk.data(), static_cast<std::size_t>(got));
    while (auto message = take_message(end.input))
      if (&end == &caller_)
        take_request(message->head);
      else
        take_response(*message);
    return true;
  }

 private:
  void take_request(const std::string& head) {
    const std::size_t begin = head.find(' ') + 1;
    const std::string path = head.substr(begin, head.find(' ', begin) - begin);
    constexpr std::string_view actors = "/actors/counter/";
    if (path == "/dapr/config") return answer(200, R"({"entities":["counter"],"actorIdleTimeout":"1h"})");
    if (!path.starts_with(actors)) return answer(200, "{}");
    actor_ = path.substr(actors.size(), path.find('/', actors.size()) - actors.size());
    if (head.starts_with("DELETE")) {
      counters.erase(actor_);
      return answer(200, "");
    }
    if (counters.contains(actor_)) return save();
    reads_ = true;
    ask("GET", "/count", "");
  }

  void take_response(const Message& message) {
    is_asking_ = false;
    if (reads_) {
      reads_ = false;
      long& counter = counters[actor_];
      std::from_chars(message.body.data(), message.body.data() + message.body.size(), counter);
      return save();
    }
    if (std::string_view(message.head).substr(9, 3) != "204") return answer(500, "the state was not saved");
    answer(200, std::to_string(++counters[actor_]));
  }

  void save() {
    ask("POST", "",
        R"([{"operation":"upsert","request":{"key":"count","value":)" + std::to_string(counters[actor_] + 1) +
            "}}]");
  }

  void ask(std::string_view method, std::string_view path, const std::string& body) {
    if (sidecar_.fd < 0) {
      sidecar_.fd = bench::connect_to(port_);
      if (sidecar_.fd < 0) bench::die("the sidecar does not listen");
      bench::watch(epoll_, sidecar_.fd, &sidecar_);
    }
    is_asking_ = true;
    send(sidecar_, std::string(method) + " /v1.0/actors/counter/" + actor_ + "/state" + std::string(path) +
                       " HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: " +
                       std::to_string(body.size()) + "\r\n\r\n" + body);
  }

  void answer(int status, std::string_view body) { send(caller_, response(status, body)); }
  static void send(const End& end, const std::string& message) {
    if (!bench::write_all(end.fd, message))
      std::perror("write");  // the load generator counts what is missing
  }

  int epoll_;
  End caller_, sidecar_{*this, -1};
  std::uint16_t port_;
  std::string actor_;
  bool is_asking_ = false, reads_ = false;
};

}  // namespace

int main(int argc, char** argv) {
  if (argc != 3) return 2;
  const int listener = bench::listen_on(bench::port_of(argv[1]));
  const int epoll = epoll_create1(EPOLL_CLOEXEC);
  bench::watch(epoll, listener, nullptr);
  for (;;) {
    epoll_event event;  // one at a time, because the end of a pair leaves none of its others behind
    if (epoll_wait(epoll, &event, 1, -1) < 1) continue;
    auto* const end = static_cast<Pair::End*>(event.data.ptr);
    if (end != nullptr) {
      if (!end->pair.receive(*end)) delete &end->pair;
      continue;
    }
    const int fd = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
    if (fd < 0) continue;
    bench::prepare(fd);
    std::make_unique<Pair>(epoll, fd, bench::port_of(argv[2])).release();
  }
}
