// Control planes on loopback for tests: all in one io_context, driven until a condition holds.
#pragma once

#include <unistd.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <chrono>
#include <memory>
#include <string>
#include <vector>

#include "daemon/control/control_plane.hpp"
#include "daemon/key_service/key_service.hpp"
#include "tests/support/noted_admin.hpp"
#include "tests/unit/net/tchannel_support.hpp"

namespace ringside::control::test {

using namespace std::chrono_literals;

using net::test::run_until;

inline config::Config quick_config(const std::string& name, std::vector<std::string> seeds = {}) {
  config::Config config;
  config.cluster = "test";
  config.node.name = name;
  config.listen.peer = "127.0.0.1:0";
  config.join.seeds = std::move(seeds);
  config.gossip.period = 50ms;
  config.gossip.ping_timeout = 300ms;
  config.gossip.ping_req_timeout = 600ms;
  config.gossip.suspect_timeout = 500ms;
  config.app.address = "127.0.0.1:1";  // nothing listens there, so the app is not required
  config.app.health.required = false;
  return config;
}

struct Http2Handover {
  int fd;
  std::string bytes;
};

// A control plane whose workers are played by the test.
struct TestNode : Workers {
  TestNode(boost::asio::io_context& context, config::Config configuration)
      : io(context), config(std::move(configuration)) {
    plane = std::make_unique<ControlPlane>(io, config, all_metrics, *this, admin,
                                           [this](const std::string&) { ++exits; });
    plane->set_security({}, nullptr, Webhooks::Secrets(config.events.webhooks.size()));
    const auto bound = plane->listen();
    if (bound)
      address = bound->to_string();
    else
      error = bound.error();
  }
  virtual ~TestNode() = default;

  void publish(api::ViewPtr next) override { view = std::move(next); }
  void adopt_http2(int fd, std::string bytes) override { handovers.push_back({fd, std::move(bytes)}); }
  void adopt_calls(int fd, std::string) override { ::close(fd); }
  void adopt_tls(int fd, std::string, std::string) override { ::close(fd); }
  void serve_proxied(net::ProxiedRequest) override {}
  void relay(net::TunnelUpdate news) override { refuse_calls(news); }
  void gather_served_keys(ServedKeys answer) override {
    boost::asio::post(io, [answer = std::move(answer)] { answer({}, true); });
  }
  void after_view(std::function<void()> done) override { boost::asio::post(io, std::move(done)); }
  std::string_view owner_of(const api::View&, std::string_view) const override { return {}; }
  void inquire(api::KeyInquiry inquiry,
               std::function<void(std::shared_ptr<const api::Stats>)> answer) override {
    answer(std::make_shared<const api::Stats>(
        api::Stats{.owners = {}, .hot_keys = {}, .inquiry = std::move(inquiry)}));
  }
  void erase_turn_details(const obs::ErasedKeys&, std::function<void()> done) override {
    after_view(std::move(done));
  }
  void read_alarm(const std::string&, std::function<void(control::Alarm)> answer) override {
    answer(WallTime{});
  }
  void gather_stats(std::function<void(std::shared_ptr<const api::Stats>)> answer) override {
    answer(std::make_shared<const api::Stats>());
  }
  keys::KeyService& key_service() override { return service; }
  bool features_delay_exit() const override { return false; }
  void give_up_keys(const std::vector<std::string>&) override {}
  void cut(bool) override {}
  void depart(std::function<void()> done) override { boost::asio::post(io, std::move(done)); }

  // Acts as a worker whose app accepts no calls.
  static void refuse_calls(const net::TunnelUpdate& news) {
    std::string errors;
    for (std::string_view rest = news.frames; !rest.empty();) {
      const auto step =
          tchannel::next_frame({reinterpret_cast<const std::uint8_t*>(rest.data()), rest.size()});
      const auto& frame = std::get<tchannel::FrameView>(step);
      if (frame.type == tchannel::FrameType::call_req)
        tchannel::write(errors, frame.id, tchannel::Error{tchannel::ErrorCode::bad_request, {}, "no app"});
      rest.remove_prefix(frame.size);
    }
    if (!news.frames.empty()) news.answer(std::move(errors), news.frames.size());
  }

  [[nodiscard]] std::size_t count(ringpop::Status status) const {
    std::size_t n = 0;
    for (const auto& member : view->members) n += member.status == status ? 1 : 0;
    return n;
  }

  boost::asio::io_context& io;
  const config::Config config;
  ringside::test::NotedAdmin admin;  // has no configuration to change
  obs::Metrics all_metrics;
  obs::ControlMetrics& metrics = all_metrics.control;
  keys::KeyService service{{}, all_metrics.state, 1, 1};
  api::ViewPtr view;
  std::vector<Http2Handover> handovers;
  int exits = 0;
  std::string address;
  std::string error;
  std::unique_ptr<ControlPlane> plane;
};

}  // namespace ringside::control::test
