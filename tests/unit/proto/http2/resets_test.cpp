// Streams of an HTTP/2 session that end early: resets, refusals and GOAWAY.
#include <catch2/catch.hpp>

#include "proto/http2/session.hpp"
#include "wire.hpp"

namespace ringside::test::resets_test {

using http2::Code;
using http2::Role;
using Kind = http::BodyKind;

TEST_CASE("a reset ends a stream on both sides, once", "[http2]") {
  Side client(Role::client), server(Role::server);
  const auto by_client = *client.session.submit_request(post_head("/"), false);
  const auto by_server = *client.session.submit_request(post_head("/"), false);
  settle(client, server);
  client.session.send_data(by_client, "on its way", false);
  client.session.reset(by_client, Code::cancel);
  client.session.send_data(by_client, "too late", true);
  server.session.submit_response(by_server, reply(200, {Kind::chunked, 0}), false);
  server.session.send_data(by_server, "on its way", false);
  server.session.reset(by_server, Code::internal_error);
  settle(client, server);
  for (Side* side : {&client, &server}) {
    CHECK(side->streams[by_client].closed == 1);
    CHECK(side->streams[by_client].code == Code::cancel);
    CHECK(side->streams[by_server].closed == 1);
    CHECK(side->streams[by_server].code == Code::internal_error);
    CHECK_FALSE(side->streams[by_server].unprocessed);
    CHECK(side->session.open_streams() == 0);
  }
  client.session.reset(by_client, Code::cancel);  // closed: no effect
  client.session.send_data(by_client, "x", true);
  client.session.consume(by_client, 1);
  CHECK(client.session.queued(by_client) == 0);
  CHECK_FALSE(client.session.wants_write());
}

TEST_CASE("after a reset the only event of a stream is on_close", "[http2]") {
  Side client(Role::client), server(Role::server);
  const auto id = *client.session.submit_request(get_head("/"), true);
  settle(client, server);
  server.session.submit_response(id, reply(200, {Kind::length, 4}), false);
  server.session.send_data(id, "late", true);
  client.session.reset(id, Code::cancel);
  carry(server, client);
  CHECK(client.streams[id].status == 0);
  CHECK(client.streams[id].body.empty());
  CHECK_FALSE(client.streams[id].ended);
  settle(client, server);
  CHECK(client.streams[id].closed == 1);
}

TEST_CASE("a request that is cancelled before it is sent counts as unprocessed", "[http2]") {
  Side client(Role::client), server(Role::server);
  const auto id = *client.session.submit_request(get_head("/"), true);
  client.session.reset(id, Code::cancel);
  settle(client, server);
  CHECK(client.streams[id].closed == 1);
  CHECK(client.streams[id].code == Code::cancel);
  CHECK(client.streams[id].unprocessed);
  CHECK(server.order.empty());
}

TEST_CASE("a GOAWAY lets old streams finish and closes newer ones as unprocessed", "[http2]") {
  Side client(Role::client), server(Role::server);
  const auto old = *client.session.submit_request(get_head("/old"), true);
  settle(client, server);
  server.session.goaway();
  const auto newer = *client.session.submit_request(get_head("/newer"), true);
  carry(client, server);  // crosses the GOAWAY on the wire
  const auto unsent = *client.session.submit_request(get_head("/unsent"), true);
  carry(server, client);
  CHECK(client.goaway);
  CHECK_FALSE(client.session.submit_request(get_head("/refused"), true));
  settle(client, server);
  for (const auto id : {newer, unsent}) {
    CHECK(client.streams[id].closed == 1);
    CHECK(client.streams[id].unprocessed);
  }
  CHECK(server.order == std::vector<http2::StreamId>{old});
  CHECK_FALSE(client.session.finished());

  server.session.submit_response(old, reply(200), true);
  settle(client, server);
  CHECK(client.streams[old].status == 200);
  CHECK_FALSE(client.streams[old].unprocessed);
  CHECK(client.session.finished());
  CHECK(server.session.finished());
}

TEST_CASE("a reply that ends before its request resets the stream after the reply, without an error",
          "[http2]") {
  Side client(Role::client), server(Role::server);
  const auto id = *client.session.submit_request(post_head("/"), false);
  settle(client, server);
  const std::string body(100'000, 'x');
  server.session.submit_response(id, reply(200, {http::BodyKind::chunked, 0}), false);
  server.session.send_data(id, body, true);
  settle(client, server);
  CHECK(client.streams[id].body == body);
  CHECK(client.streams[id].ended);
  CHECK(client.streams[id].closed == 1);
  CHECK(client.streams[id].code == http2::Code::no_error);
  CHECK(server.session.open_streams() == 0);
}

TEST_CASE("a server at its stream limit refuses requests, which count as unprocessed", "[http2]") {
  http2::Settings few;
  few.streams_max = 2;
  Side client(Role::client), server(Role::server, few);
  std::vector<http2::StreamId> ids;
  for (int i = 0; i < 5; ++i)
    ids.push_back(*client.session.submit_request(get_head("/"), true));  // before its SETTINGS arrived
  carry(client, server);
  settle(client, server);
  CHECK(server.order.size() == 2);
  for (std::size_t i = 0; i < ids.size(); ++i) {
    CHECK(client.streams[ids[i]].closed == (i < 2 ? 0 : 1));
    CHECK(client.streams[ids[i]].unprocessed == (i >= 2));
  }
  CHECK_FALSE(client.session.submit_request(get_head("/"), true));  // now it knows the limit
  server.session.submit_response(ids[0], reply(200), true);
  settle(client, server);
  CHECK(client.session.submit_request(get_head("/"), true));
}

TEST_CASE("a refused stream counts as unprocessed at the other side", "[http2]") {
  Side client(Role::client), server(Role::server);
  server.when_request = [&](http2::StreamId id) { server.session.reset(id, Code::refused_stream); };
  const auto fresh = *client.session.submit_request(get_head("/"), true);
  settle(client, server);
  CHECK(client.streams[fresh].unprocessed);

  server.when_request = nullptr;
  const auto accepted = *client.session.submit_request(get_head("/"), true);
  settle(client, server);
  server.session.submit_continue(accepted);
  settle(client, server);
  server.session.reset(accepted, Code::refused_stream);
  settle(client, server);
  CHECK_FALSE(client.streams[accepted].unprocessed);  // it had accepted the request
}

}  // namespace ringside::test::resets_test
