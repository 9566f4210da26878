// Applies changes to a socket registry, the stored list of a key's sockets. A sender record in that list
// names an owner process that may still have output in transit. Events reach the app through the key's outbox
// of undelivered messages. A socket's entry member is the cluster member that has the client's connection. A
// deferred message is one that was stored for later delivery because its entry member had to exit. A room is
// a key with many sockets, such as a chat room.
#include "daemon/sockets/model/registry.hpp"

#include <algorithm>
#include <bit>
#include <set>

#include "daemon/base/text.hpp"
#include "daemon/sockets/limits.hpp"
#include "proto/websocket/codes.hpp"

namespace ringside::sockets {
namespace {

constexpr std::size_t closes_at_once = 32;
constexpr std::string_view event_queue = "ringside:sockets";
constexpr std::string_view backlog_mark = "+";
constexpr std::array<std::string_view, 4> socket_event_words{"open", "message", "close", "resume"};

std::size_t socket_bytes(const Socket& socket) {
  return sizeof(Socket) + 2 * sizeof(SocketPtr) + socket.entry.size() + socket.target.size() +
         socket.state.size() + socket.client.size();
}

// The target length of a page, which is about the square root of the number of sockets, because each change
// copies one page and the list of pages.
std::size_t target_page_size(std::size_t sockets) {
  return std::max<std::size_t>(4, std::size_t{1} << (std::bit_width(sockets) / 2));
}

// Returns the only page that could contain the id. `pages` must not be empty.
auto page_for(auto& pages, SocketId id) {
  const auto first_id = [](const auto& page) { return page->front()->id; };
  return std::ranges::upper_bound(pages.begin() + 1, pages.end(), id, {}, first_id) - 1;
}

Payload close_payload_with(std::uint16_t code, std::string_view reason) {
  return {Payload::Kind::close, keys::Value::make(reason), code};
}

keys::ValuePtr text_body(std::string_view text) {
  return keys::Value::make(text, "text/plain; charset=utf-8");
}

SocketEvent::Kind kind_of_socket_event(std::string_view text) {
  const auto word =
      std::find(socket_event_words.begin(), socket_event_words.end() - 1, take_until(text, ' '));
  return static_cast<SocketEvent::Kind>(word - socket_event_words.begin());
}

// If this is a deferred socket message, returns the id of its socket.
std::optional<SocketId> socket_of_deferred(const messages::Message& message) {
  if (!message.own_options || message.options().event.empty()) return std::nullopt;
  const SocketEvent event = parse_socket_event(message.options().event);
  return event.kind == SocketEvent::Kind::message ? std::optional(event.id) : std::nullopt;
}

// Whether this is a close event that has reached an app, which has failed to handle it.
bool is_failed_close(const messages::Message& message) {
  return message.attempts.runs > 0 && message.own_options && !message.options().event.empty() &&
         kind_of_socket_event(message.options().event) == SocketEvent::Kind::close;
}

messages::Message with_state(messages::Message deferred, std::string_view socket_state) {
  messages::MessageOptions options = deferred.options();
  SocketEvent event = parse_socket_event(deferred.options().event);
  event.state = socket_state;
  options.event = to_string(event);
  deferred.set_options(std::move(options));
  return deferred;
}

}  // namespace

// --- the registry

// Only so much counts, or a large room would evict itself after every message. Its memory is limited by the
// number of connections anyway.
std::size_t SocketRegistry::cached_bytes() const {
  constexpr std::size_t max_counted_bytes = 128 << 10;
  return std::min(bytes, max_counted_bytes);
}

// A busy room can commit less often, because its replies are sent in batches anyway.
Duration SocketRegistry::commit_interval(std::size_t queued) const {
  return queued >= limits::socket_batch ? limits::socket_batch_time : Duration();
}

SocketRegistryPtr SocketRegistry::make(std::span<const SocketPtr> ascending) {
  if (ascending.empty()) return nullptr;
  auto registry = std::make_unique<SocketRegistry>();
  for (const SocketPtr& socket : ascending) {
    registry->sockets += !socket->is_sender_record();
    registry->closed += socket->close.has_value();
    registry->bytes += socket_bytes(*socket);
  }
  while (!ascending.empty()) {
    const auto part = ascending.first(std::min(target_page_size(registry->sockets), ascending.size()));
    registry->pages.push_back(std::make_shared<const Page>(part.begin(), part.end()));
    ascending = ascending.subspan(part.size());
  }
  return registry.release();
}

// Removing the last socket also removes all sender records.
SocketRegistryPtr SocketRegistry::with(const SocketRegistryPtr& before, SocketId id, SocketPtr socket) {
  if (!before) return socket ? make({&socket, 1}) : nullptr;
  auto registry = std::make_unique<SocketRegistry>(*before);
  const auto former = page_for(registry->pages, id);
  Page page = **former;
  auto place = registry->pages.erase(former);
  auto at = std::ranges::lower_bound(page, id, {}, &Socket::id);
  if (at != page.end() && (*at)->id == id) {
    registry->sockets -= !(*at)->is_sender_record();
    registry->closed -= (*at)->close.has_value();
    registry->bytes -= socket_bytes(**at);
    at = page.erase(at);
  }
  if (socket) {
    registry->sockets += !socket->is_sender_record();
    registry->closed += socket->close.has_value();
    registry->bytes += socket_bytes(*socket);
    page.insert(at, std::move(socket));
  }
  if (page.size() >= 2 * target_page_size(registry->sockets)) {
    const auto middle = page.begin() + std::ssize(page) / 2;
    place = registry->pages.insert(place, std::make_shared<const Page>(middle, page.end()));
    page.erase(middle, page.end());
  }
  if (!page.empty()) registry->pages.insert(place, std::make_shared<const Page>(std::move(page)));
  return registry->sockets == 0 ? nullptr : registry.release();
}

SocketPtr find_socket(const SocketRegistryPtr& registry, SocketId id) {
  if (!registry) return nullptr;
  const SocketRegistry::Page& page = **page_for(registry->pages, id);
  const auto at = std::ranges::lower_bound(page, id, {}, &Socket::id);
  return at != page.end() && (*at)->id == id ? *at : nullptr;
}

void for_each_socket(const SocketRegistryPtr& registry, const std::function<void(const SocketPtr&)>& visit) {
  if (!registry) return;
  const SocketRegistryPtr kept = registry;  // `visit` may replace it
  for (const auto& page : kept->pages)
    for (const SocketPtr& socket : *page)
      if (socket->is_open()) visit(socket);
}

std::vector<SocketPtr> only_in(const SocketRegistryPtr& some, const SocketRegistryPtr& others) {
  std::vector<SocketPtr> found;
  if (!some) return found;
  for (const auto& page : some->pages) {
    const SocketRegistry::Page* const other =
        others ? page_for(others->pages, page->front()->id)->get() : nullptr;
    if (other == page.get()) continue;
    for (std::size_t i = 0; i < page->size(); ++i) {
      const SocketPtr& socket = (*page)[i];
      const bool is_in_place =
          other != nullptr && i < other->size() && (*other)[i] == socket;  // avoids a search
      if (!is_in_place && find_socket(others, socket->id) != socket) found.push_back(socket);
    }
  }
  return found;
}

// --- events

std::string_view SocketEvent::word() const {
  return socket_event_words[static_cast<std::size_t>(kind)];
}

std::string to_string(const SocketEvent& event) {
  std::string text;
  text.reserve(64);
  text.append(event.word())
      .append(" ")
      .append(to_string(event.id))
      .append(" ")
      .append(std::to_string(event.number));
  if (!event.state.empty() || !event.client.empty())
    text.append(" ").append(event.state).append("\n").append(event.client);
  else if (event.has_backlog)
    text.append(" ").append(backlog_mark);
  return text;
}

SocketEvent parse_socket_event(std::string_view text) {
  const auto kind = kind_of_socket_event(take_until(text, ' '));
  const auto id = parse_socket_id(take_until(text, ' '));
  const auto number = parse_integer(take_until(text, ' '));
  SocketEvent event{kind, id.value_or(SocketId()), number ? *number : 0};
  event.has_backlog = text == backlog_mark;  // a state would be followed by a newline
  if (event.has_backlog) return event;
  event.state = take_until(text, '\n');
  event.client = text;
  return event;
}

std::string_view SocketEvent::stored_flow() const {
  std::string_view lines = client;
  for (int line = 0; line < client_flow_line; ++line) take_until(lines, '\n');
  return lines;
}

// --- the order of closes and opens

bool is_untried_event(const messages::Message& message) {
  if (!message.own_options || message.options().event.empty() || message.attempts.runs > 0 ||
      message.failures >= limits::socket_close_failures)
    return false;
  const SocketEvent event = parse_socket_event(message.options().event);
  return event.kind == SocketEvent::Kind::close ||
         (event.kind == SocketEvent::Kind::message && event.number == 1);
}

bool is_full(const SocketRegistryPtr& registry, const messages::OutboxPtr& outbox) {
  return (registry ? registry->sockets : 0) + messages::messages_of(outbox).size() >= limits::key_sockets;
}

EarlierCloses::EarlierCloses(const SocketRegistryPtr& registry, std::vector<SocketId> announced)
    : announced_(std::move(announced)) {
  if (!registry || registry->closed == 0 || registry->closed > limits::socket_awaited_closes) return;
  for (const auto& page : registry->pages)
    for (const SocketPtr& socket : *page)
      if (socket->close) last_in_registry_ = socket->id;
}

// Close events only wait in the registry while the outbox has untried events, so checking the outbox is
// enough. If a path is paused, its close events are held up, but opens don't wait for them.
bool EarlierCloses::are_pending(const SocketRegistryPtr& registry, std::span<const SocketId> announced,
                                const messages::OutboxPtr& outbox, const messages::PausedPaths& paused) {
  if (registry && registry->closed > limits::socket_awaited_closes) return is_full(registry, outbox);
  if (!announced_.empty()) {
    std::erase_if(announced_, [&](SocketId id) {
      const SocketPtr socket = find_socket(registry, id);
      return !socket || !socket->is_open() || std::ranges::count(announced, id) == 0;
    });
    if (!announced_.empty()) return true;
    *this = EarlierCloses(registry, {});
  }
  messages::MessagePtr first;
  messages::for_each_ready(outbox, [&](const messages::MessagePtr& each) {
    if (!first && is_untried_event(*each) && !paused.has(each->path())) first = each;
  });
  if (!first) return false;
  if (!last_message_ && !find_socket(registry, last_in_registry_))
    last_message_ = outbox->messages.back()->number;
  return !last_message_ || first->number <= *last_message_;
}

// --- changes

std::size_t bytes_of(const SocketChange& change) {
  const auto data_bytes = [](const auto& each) -> std::size_t {
    if constexpr (requires { each.payload; }) return each.payload.data->bytes().size();
    return 0;
  };
  return sizeof(SocketChange) + sizeof(Output) + std::visit(data_bytes, change);
}

bool has_room(const messages::OutboxPtr& outbox, const DeferMessage& added) {
  std::size_t count = 1, bytes = added.body->bytes().size();
  for (const messages::MessagePtr& each : messages::messages_of(outbox)) {
    if (!socket_of_deferred(*each)) continue;
    ++count;
    bytes += each->bytes();
  }
  const std::size_t factor = added.is_awaited ? limits::outbox_reserve_factor : 1;
  return count <= factor * limits::outbox_messages && bytes <= factor * limits::outbox_bytes;
}

bool repeats_event(const SocketRegistryPtr& registry, std::span<const SocketChange> changes) {
  return std::ranges::any_of(changes, [&registry](const SocketChange& change) {
    if (const auto* open = std::get_if<OpenSocket>(&change))
      return find_socket(registry, open->socket->id) != nullptr;
    const auto* message = std::get_if<HandleMessage>(&change);
    if (message == nullptr || message->number == HandleMessage::deferred) return false;
    const SocketPtr socket = find_socket(registry, message->id);
    if (socket && socket->handled >= message->number) return true;
    return !(socket && socket->is_open()) && message->state.has_value();
  });
}

// Closes that have found no handler are shed first, because a retry is least likely to help them, and then the
// largest. The others may have failed only because of an outage, so a whole room of them is kept as dead letters.
std::vector<messages::MessageChange> shed_failed_closes(const messages::OutboxPtr& outbox,
                                                        std::span<const messages::MessageChange> changes,
                                                        keys::Version version) {
  std::vector<messages::MessageChange> shed;
  bool has_failure = false;
  std::int64_t dead = outbox ? outbox->dead : 0;
  for (const messages::MessageChange& change : changes) {
    if (!outbox || !change.id || !change.message || !is_failed_close(*change.message)) continue;
    has_failure = true;
    const bool is_new_dead_letter =
        change.message->is_dead() &&
        std::ranges::count(outbox->dead_changes, change.id, &messages::Outbox::DeadChange::id) > 0;
    if (!is_new_dead_letter || dead <= limits::key_dead_closes) continue;
    shed.push_back({.id = change.id, .dead_since = version});
    --dead;
  }
  if (!has_failure || outbox->bytes <= limits::failing_closes_bytes) return shed;

  std::vector<const messages::Message*> failing;
  std::size_t bytes = 0;
  for (const messages::MessagePtr& each : outbox->messages) {
    if (!is_failed_close(*each)) continue;
    failing.push_back(each.get());
    bytes += each->bytes();
  }
  const auto has_no_handler = [](const messages::Message* each) {
    return each->attempts.without_handler > Millis::zero();
  };
  while (bytes > limits::failing_closes_bytes) {
    const auto worst = std::ranges::max_element(failing, {}, [&](const messages::Message* each) {
      return std::pair(has_no_handler(each), each->bytes());
    });
    bytes -= (*worst)->bytes();
    if (dead < (has_no_handler(*worst) ? limits::key_dead_closes : std::int64_t{limits::key_sockets})) {
      shed.push_back({(*worst)->id, **worst});
      shed.back().message->due = {};
      ++dead;
    } else {
      shed.push_back({.id = (*worst)->handle()});
    }
    failing.erase(worst);
  }
  return shed;
}

void SocketRegistryEdit::apply(std::span<const SocketChange> changes, bool erases) {
  if (erases) erase_all_sockets();
  for (const SocketChange& change : changes)
    std::visit([this](const auto& each) { apply_change(each); }, change);

  const SocketId record{self};
  const auto is_remote = [this](const Output& output) {
    return output.process != self && output.payload.kind != Payload::Kind::close;
  };
  if (registry && std::ranges::any_of(outputs, is_remote) && !find_socket(registry, record))
    put_socket(record, std::make_shared<const Socket>(Socket{record}));

  for (const SocketChange& change : changes) {
    const auto* message = std::get_if<HandleMessage>(&change);
    if (message == nullptr) continue;
    if (message->close) apply_change(SendToSocket{message->id, *message->close});
    if (message->number == HandleMessage::deferred) {
      copy_state_to_next_deferred(message->id);
      continue;
    }
    if (const SocketPtr socket = writes ? find_socket(registry, message->id) : nullptr) {
      const auto handled = std::make_shared<Socket>(*socket);
      handled->handled = message->number;
      put_socket(socket->id, handled);
    }
  }
}

// Close events that are waiting in the registry are erased, like those in the outbox. Otherwise their
// handlers could recreate the key.
void SocketRegistryEdit::erase_all_sockets() {
  if (!registry) return;
  const Payload close = close_payload_with(websocket::going_away, "the key was erased");
  for (const SocketRegistryPtr before = registry; const auto& page : before->pages)
    for (const SocketPtr& socket : *page) {
      if (socket->is_open()) close_socket(socket->id, close);
      if (socket->close) put_socket(socket->id, nullptr);
    }
}

void SocketRegistryEdit::apply_change(const OpenSocket& open) {
  put_socket(open.socket->id, open.socket);
}

void SocketRegistryEdit::apply_change(const HandleMessage& message) {
  const SocketPtr socket = message.state || message.expires ? find_socket(registry, message.id) : nullptr;
  if (!socket) return;
  const auto changed = std::make_shared<Socket>(*socket);
  if (message.state) changed->state = *message.state;
  if (message.expires) changed->expires = *message.expires;
  if (changed->state != socket->state || changed->expires != socket->expires) put_socket(socket->id, changed);
}

void SocketRegistryEdit::apply_change(const DeferMessage& deferred) {
  const SocketPtr socket = find_socket(registry, deferred.id);
  if (!socket || !socket->is_open() || socket->handled >= deferred.number) return;
  const auto handled = std::make_shared<Socket>(*socket);
  handled->handled = deferred.number;
  put_socket(socket->id, handled);
  messages::Message& message = add_message(
      *socket, {SocketEvent::Kind::message, socket->id, deferred.is_awaited, socket->state, socket->client},
      deferred.body);
  message.keeps_order = true;
  message.due += deferred.delay;
  message.attempts.crashes = deferred.crashes;
  if (deferred.crashes > 0) message.attempts.poison_status = messages::PoisonStatus::suspect;
  // The socket's close event waits for this message, so it can't be retried for a day like a job.
  messages::MessageOptions options = message.options();
  options.most_runs = limits::socket_unanswered;
  options.timeout = deferred.timeout;
  message.set_options(std::move(options));
}

// Closes the socket. If it is closed already, only the code and the reason that the app will get are
// replaced.
void SocketRegistryEdit::close_socket(SocketId id, const Payload& close) {
  const SocketPtr socket = find_socket(registry, id);
  if (!socket) return;
  if (socket->is_open()) add_output(*socket, close);
  const auto changed = std::make_shared<Socket>(*socket);
  changed->close = close;
  put_socket(id, changed);
}

// Once the app has closed a socket, it gets no more messages from that socket, whether they are waiting here
// or at the entry member.
void SocketRegistryEdit::drop_deferred_messages(const std::function<bool(SocketId)>& is_closed,
                                                const Payload& close) {
  std::set<SocketId> closed;
  for (const messages::MessagePtr& each : messages::messages_of(former_outbox)) {
    const auto id = socket_of_deferred(*each);
    // If the socket is gone, the message is a dead letter that an operator has retried, so keep it.
    if (!id || !is_closed(*id) || !find_socket(registry, *id)) continue;
    messages.push_back({.id = each->handle()});
    writes = true;
    if (closed.insert(*id).second) close_socket(*id, close);
  }
}

// A deferred message normally gets the socket's state from the registry. But if it is dead-lettered and then
// retried, the socket is gone by then, so the message that is next in line keeps a copy.
void SocketRegistryEdit::copy_state_to_next_deferred(SocketId id) {
  const SocketPtr socket = find_socket(registry, id);
  if (!socket) return;
  int seen = 0;
  for (const messages::MessagePtr& each : messages::messages_of(former_outbox))
    if (socket_of_deferred(*each) == id && ++seen == 2)
      return void(messages.push_back({each->id, with_state(*each, socket->state)}));
}

void SocketRegistryEdit::follow_dead_letters(std::span<const messages::MessageChange> changes) {
  for (const messages::MessageChange& change : changes) {
    const auto id =
        change.message && change.message->is_dead() ? socket_of_deferred(*change.message) : std::nullopt;
    if (!id) continue;
    close_socket(*id, close_payload_with(websocket::try_again_later, "a message was dead-lettered"));
    for (const messages::MessagePtr& each : messages::messages_of(former_outbox)) {
      if (each->id == change.id || socket_of_deferred(*each) != id) continue;
      messages::Message later = with_state(*each, parse_socket_event(change.message->options().event).state);
      later.due = {};
      later.failures = 1;  // the store finds dead letters by this
      later.failing_since = later.attempts.last = now;
      later.cause = "an earlier message of its socket was dead-lettered";
      messages.push_back({each->id, std::move(later)});
    }
  }
}

void SocketRegistryEdit::apply_change(const SendToSocket& send) {
  if (send.payload.kind == Payload::Kind::close && !send.is_from_entry)
    drop_deferred_messages([&send](SocketId id) { return id == send.id; }, send.payload);
  const SocketPtr socket = find_socket(registry, send.id);
  if (!socket || !socket->is_open()) return;
  if (send.payload.kind == Payload::Kind::close) return close_socket(send.id, send.payload);
  add_output(*socket, send.payload);
  outputs.back().reply_to = send.reply_to;
}

// Moves a limited number of close events from the registry to the outbox. The result of each delivery is
// written to the row, which calls this function again, so no close event is left behind. A close event that
// fails no longer counts towards the limit.
void SocketRegistryEdit::store_closes(messages::OutboxPtr outbox, const messages::PausedPaths& paused) {
  if (!registry || registry->closed == 0) return;
  if (!messages.empty()) outbox = messages::Outbox::with(outbox, messages, now);
  std::size_t untried = 0;
  bool has_untried_message = false;
  std::set<SocketId> with_messages;
  messages::for_each_ready(outbox, [&](const messages::MessagePtr& each) {
    const auto socket = socket_of_deferred(*each);
    if (socket) with_messages.insert(*socket);
    untried += is_untried_event(*each);
    has_untried_message |= socket && is_untried_event(*each) && !paused.has(each->path());
  });
  // EarlierCloses relies on close events moving in the order of their socket ids. So one may only overtake
  // another if no open is waiting for the one that is overtaken.
  if (untried >= closes_at_once || has_untried_message) return;
  std::size_t stored = 0;
  for (const SocketRegistryPtr before = registry; const auto& page : before->pages) {
    for (const SocketPtr& socket : *page) {
      if (!socket->close || with_messages.contains(socket->id)) continue;
      if (stored++ == closes_at_once) return;
      put_socket(socket->id, nullptr);
      add_message(*socket,
                  {SocketEvent::Kind::close, socket->id, socket->close->code, socket->state, socket->client},
                  text_body(socket->close->data->bytes()));
    }
  }
}

// The sockets of one entry member are adjacent in the registry, so they can share one Output.
void SocketRegistryEdit::apply_change(const Broadcast& broadcast) {
  if (broadcast.payload.kind == Payload::Kind::close)
    drop_deferred_messages([&broadcast](SocketId id) { return id != broadcast.except; }, broadcast.payload);
  const std::size_t first = outputs.size();
  for_each_socket(registry, [&](const SocketPtr& socket) {
    if (socket->id == broadcast.except) return;
    if (broadcast.payload.kind == Payload::Kind::close)
      close_socket(socket->id, broadcast.payload);
    else if (outputs.size() > first && outputs.back().process == socket->id.process)
      outputs.back().sockets.push_back(socket->id.number);
    else
      add_output(*socket, broadcast.payload);
  });
}

void SocketRegistryEdit::apply_change(const RemoveDeadProcess& dead) {
  const Payload close = close_payload_with(websocket::abnormal_closure, "the socket's member was lost");
  for_each_socket(registry, [&](const SocketPtr& socket) {
    if (socket->id.process == dead.process) close_socket(socket->id, close);
  });
  if (find_socket(registry, {dead.process})) apply_change(ReportLoss());
  apply_change(RemoveSenderRecord{dead.process});
}

void SocketRegistryEdit::apply_change(const RemoveSenderRecord& record) {
  if (find_socket(registry, {record.process})) put_socket({record.process}, nullptr);
}

// The message has a name so that it replaces any earlier `resume` message that is still waiting.
void SocketRegistryEdit::apply_change(const ReportLoss&) {
  SocketPtr any;
  for_each_socket(registry, [&any](const SocketPtr& socket) { any = socket; });
  if (!any) return;
  add_message(*any, {.kind = SocketEvent::Kind::resume, .client = any->client}, text_body({})).name =
      "sockets:resume";
}

void SocketRegistryEdit::put_socket(SocketId id, SocketPtr socket) {
  registry = SocketRegistry::with(registry, id, std::move(socket));
  writes = true;
}

void SocketRegistryEdit::add_output(const Socket& socket, const Payload& payload) {
  outputs.push_back({.payload = payload,
                     .sockets = {socket.id.number},
                     .owner = self,
                     .made = now,
                     .key = key,
                     .entry = socket.entry,
                     .process = socket.id.process});
}

messages::Message& SocketRegistryEdit::add_message(const Socket& socket, const SocketEvent& event,
                                                   keys::ValuePtr body) {
  messages::Message message{.id = keys::delivery_id(now, key, rng),
                            .receiver = key,
                            .target = socket.target,
                            .queue = std::string(event_queue),
                            .body = std::move(body),
                            .due = now};
  message.set_options({.event = to_string(event)});
  writes = true;
  messages.push_back({.message = std::move(message)});
  return *messages.back().message;
}

}  // namespace ringside::sockets
