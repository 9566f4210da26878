// The interface of an adapter, which lets apps written for another runtime use keys. An
// adapter has its own listener, its own stages for requests to its keys, and timers. Each worker has one
// instance.
//
// A stage is request middleware. A pin keeps a key on the member whose app serves it, even if the hash ring
// names another owner.
#pragma once

#include "daemon/ownership/placement.hpp"
#include "daemon/worker/exchange/http_exchange.hpp"

namespace ringside::worker {

class ExchangeHandle;
class FeatureStages;
struct Route;

// Handles the requests of one connection or stream on the adapter's listener. The connection passes in the
// request's head and body, and reports what the client does.
class AdapterRequest {
 public:
  virtual ~AdapterRequest() = default;

  // The RequestHead's views are used only during the call. The Client must outlive the request.
  virtual void begin(const http::RequestHead&, const Client&, bool end) = 0;
  [[nodiscard]] virtual std::size_t body_room() const = 0;
  virtual void body(std::string_view) = 0;
  virtual void body_end(const http::Trailers&) = 0;
  // The connection has room for more of the response.
  virtual void drained() = 0;
  // Call when the client has half-closed its connection. Returns false if it is presumed to be gone.
  [[nodiscard]] virtual bool client_ended() = 0;
  virtual void cancel() = 0;
  // Aborts the request if the Cut selects it, for example when a drain times out.
  virtual void cut(Cut) = 0;
  [[nodiscard]] virtual const Route& route() const = 0;  // its key is empty until one is found
  [[nodiscard]] virtual ExchangeHandle& exchange() = 0;  // idle unless the request is being forwarded
};

class Adapter {
 public:
  virtual ~Adapter() = default;

  // Whether the key belongs to the adapter. `pin` and the Ringside-State headers do not apply to such a key.
  [[nodiscard]] virtual bool owns(std::string_view key) const = 0;
  // Returns where the adapter's rules place the key, or nullopt if no rule applies.
  [[nodiscard]] virtual std::optional<ownership::Place> place(std::string_view key) const = 0;

  [[nodiscard]] virtual std::unique_ptr<AdapterRequest> make_request(Downstream& client) = 0;
  // Called for a request whose key the adapter owns, or that goes to another app (Route::other_app).
  virtual void choose_stages(FeatureStages&) = 0;
  virtual void on_erase(std::string_view key) = 0;  // called before any key is erased, even if not owns(key)
  // Called when the worker has a new snapshot of the members and the hash ring.
  virtual void on_view() = 0;
};

}  // namespace ringside::worker
