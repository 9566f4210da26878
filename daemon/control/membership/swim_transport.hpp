// Translates between swim::Node's messages and TChannel calls. A Send becomes a call to the service
// `ringpop`, and the call's result becomes a Response. An incoming call becomes a Request, and the node's
// Reply becomes its result. Malformed bodies and messages that impersonate another member are rejected here,
// with a reason. Runs on the control thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "daemon/net/tchannel_peers.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/swim/node.hpp"
#include "proto/ringpop/messages.hpp"

namespace ringside::control {

// The peer at the other end of a connection.
struct GossipPeer {
  std::string address;             // the peer's listen address: dialled by this node, or sent by the peer
  std::vector<std::string> names;  // the names in its certificate; empty: no certificate, nothing is checked
};
// The name of the member at an address; empty: unknown.
using NameOf = std::function<std::string(const std::string& address)>;

// Detects impersonation. Returns the reason to reject the message, or "" if the message is acceptable. With
// certificates, a member may speak only for itself. A request must have the speaker as its source. In
// requests and responses, the speaker's name must match its certificate. Gossip about other members is
// trusted, as SWIM requires.
[[nodiscard]] std::string check_impersonation(const GossipPeer&, const ringpop::Request&, const NameOf&);
[[nodiscard]] std::string check_impersonation(const GossipPeer&, const ringpop::Response&);

class SwimTransport {
 public:
  struct Events {
    // Whether this member accepts a call from the address `caller` that is meant for the name `addressee`.
    std::function<bool(std::string_view addressee, const std::string& caller, bool is_join)> is_for_us;
    std::function<void(ReplyId, const ringpop::Request&)> request;
    std::function<void(CallId, Result<ringpop::Response>)> response;
    NameOf name_of;
    std::function<void(const std::string& peer, const std::string& what)> misbehaved;  // counts the error
    // Pings carry the sender's load (ownership/loads.hpp) as text. own_load() returns the text to send, or ""
    // for none, and load() receives a peer's text.
    std::function<std::string()> own_load;
    std::function<void(const std::string& peer, std::string_view)> load;
  };
  SwimTransport(net::TchannelPeers& peers, obs::ControlMetrics& metrics, Events events)
      : peers_(peers), metrics_(metrics), events_(std::move(events)) {}

  // While silent, every call fails without being sent. Used while another process has this node's address.
  void set_silent(bool silent) { silent_ = silent; }
  void send(swim::Send&&);
  void reply(swim::Reply&&);
  // Handles an incoming join, ping or ping-req.
  void receive(net::IncomingCall&&);
  // Whether the endpoint is one that receive() handles.
  [[nodiscard]] static bool serves(std::string_view endpoint) noexcept;

 private:
  void on_answer(CallId, const std::string& to, std::string_view endpoint, net::CallResult);

  net::TchannelPeers& peers_;
  obs::ControlMetrics& metrics_;
  Events events_;
  bool silent_ = false;
  std::uint64_t next_reply_ = 1;
  // Incoming calls that await swim::Node's reply. The map needs no limit: each connection limits its calls.
  std::map<ReplyId, net::CallResponder> waiting_;
};

}  // namespace ringside::control
