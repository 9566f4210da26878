// HTTP/2 links of one worker to other ringsides, one for each peer. A link opens with the first request for
// the peer, carries all requests to it, and closes when the peer has left the membership. All output for a
// peer in one iteration of the event loop goes out in one write.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>

#include "daemon/base/text_hash.hpp"
#include "daemon/worker/request/http_exchange.hpp"

namespace ringside::worker {

class Http2Link;

class PeerLinks {
 public:
  explicit PeerLinks(Context&);
  ~PeerLinks();

  // Starts the exchange's current attempt at the server with that address. No attempt begins if the server is
  // not responding, or (`full`) if it already has forward.in_flight_per_owner requests.
  void start(HttpExchange&, std::string_view address, bool end, bool& full);
  // Call after a new view: closes links that are no longer needed, and ends the requests at silent members
  // that have been declared dead.
  void on_view();
  void retire_plain();  // new requests open new links
  void close_all();

 private:
  Http2Link& open(const std::string& address);
  void discard(Http2Link&);

  Context& context_;
  std::unordered_map<std::string, Http2Link*, TextHash, std::equal_to<>>
      open_;  // by address; takes new streams
  std::unordered_map<Http2Link*, std::unique_ptr<Http2Link>> links_;
};

}  // namespace ringside::worker
