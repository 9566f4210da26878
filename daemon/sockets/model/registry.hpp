// The registry of one key's sockets (decisions/0116). Pure.
//
// The registry is part of the key's row, so it is protected by the row's version. A socket is only removed by
// the write that adds its close event to the outbox, so every open is followed by exactly one close. The cost
// of a delivery grows with the length of the outbox, so when a large room closes, the close events wait in
// the registry and are moved to the outbox a few at a time.
//
// The registry also has a *sender record* for each owner process that may have output on its way to another
// member. If that process dies, its output may be lost, so the record is replaced by a `resume` event for the
// app.
//
// A key's row is everything that is stored for it, including its outbox of undelivered messages. A socket's
// entry member is the cluster member that has the client's connection. A room is a key with many sockets,
// such as a chat room. A turn is a request's exclusive access to its key, and its changes are committed
// together.
#pragma once

#include <variant>

#include "daemon/messages/model/outbox.hpp"
#include "daemon/sockets/model/output.hpp"

namespace ringside::sockets {

// A socket, or a sender record if is_sender_record() is true.
struct Socket {
  SocketId id;
  std::string entry{};   // the name of the entry member
  std::string target{};  // path and query of the requests that deliver its events
  std::string state{};   // the socket state (Ringside-Socket-State); empty: none
  WallTime opened{};
  std::string client{};            // see describe_client()
  std::int64_t handled = 0;        // the number of the socket's last message that changed the row
  std::optional<Payload> close{};  // set while the close event is waiting in the registry
  WallTime expires{};              // when the entry member closes the socket; the epoch: never

  [[nodiscard]] bool is_sender_record() const { return id.number == 0; }
  [[nodiscard]] bool is_open() const { return !is_sender_record() && !close; }
};
using SocketPtr = std::shared_ptr<const Socket>;

class SocketRegistry;
using SocketRegistryPtr = boost::intrusive_ptr<const SocketRegistry>;  // null stands for an empty registry

// A change copies one page and shares the others.
class SocketRegistry final : public keys::Part {
 public:
  using Page = std::vector<SocketPtr>;

  [[nodiscard]] static SocketRegistryPtr make(std::span<const SocketPtr> ascending);
  [[nodiscard]] static SocketRegistryPtr with(const SocketRegistryPtr&, SocketId,
                                              SocketPtr);  // null removes the socket

  [[nodiscard]] std::size_t cached_bytes() const override;  // counts towards state.memory
  // How long to collect changes between commits while `queued` requests are waiting; zero: the usual time.
  [[nodiscard]] Duration commit_interval(std::size_t queued) const override;

  std::vector<std::shared_ptr<const Page>> pages;  // ascending by id; none is empty
  std::size_t sockets = 0;                         // not counting sender records
  std::size_t closed = 0;                          // how many of those sockets are closed
  std::size_t bytes = 0;                           // memory usage
};

[[nodiscard]] inline SocketRegistryPtr registry_of(const keys::Parts& parts) {
  return parts.get<SocketRegistry>();
}
[[nodiscard]] SocketPtr find_socket(const SocketRegistryPtr&, SocketId);  // null: none
// Visits the open sockets.
void for_each_socket(const SocketRegistryPtr&, const std::function<void(const SocketPtr&)>&);
// Returns the sockets and sender records of `some` that are missing from `others`, or are different there.
[[nodiscard]] std::vector<SocketPtr> only_in(const SocketRegistryPtr& some, const SocketRegistryPtr& others);

// Identifies the socket event that a request delivers. Its text form is used in the Ringside-Socket header
// between members, and in MessageOptions::event.
struct SocketEvent {
  enum class Kind : std::uint8_t { open, message, close, resume };

  Kind kind = Kind::resume;
  SocketId id{};
  // For a message, its sequence number, starting at 1. For a deferred message, 1 if opens wait for it and
  // otherwise 0. For a close, the close code.
  std::int64_t number = 0;
  std::string_view state{}, client{};  // as in Socket; only set for events in the outbox
  bool has_backlog = false;  // more messages of the socket are waiting; never set for events in the outbox

  [[nodiscard]] std::string_view word() const;         // the value of Ringside-Socket-Event
  [[nodiscard]] std::string_view stored_flow() const;  // the flow_of_client() in `client`
};
inline constexpr int client_flow_line = 6;  // the line of Socket::client that has the flow, counting from 0
[[nodiscard]] std::string to_string(const SocketEvent&);
[[nodiscard]] SocketEvent parse_socket_event(std::string_view);  // the result points into the text

// Whether the message is a close event or an awaited deferred message (DeferMessage::is_awaited) that hasn't
// reached an app yet. Socket opens wait for these events.
[[nodiscard]] bool is_untried_event(const messages::Message&);

// Whether the key has reached limits::key_sockets. Waiting messages count too, because close events are queued in the
// outbox regardless of its own limit.
[[nodiscard]] bool is_full(const SocketRegistryPtr&, const messages::OutboxPtr&);

// The close events that had reached a key by the time a socket open was next in line. The open waits until
// each of them has had a delivery attempt, so that the app sees a client leave before it sees the same client
// return. Later close events don't count, because they could starve the open.
//
// After a mass disconnect, the returning clients would time out behind their own closes. So they only wait while the
// key is full, which still makes the closes keep pace with the opens.
//
// `announced` lists the sockets whose entry members have said that a close will follow their last few
// messages.
class EarlierCloses {
 public:
  EarlierCloses(const SocketRegistryPtr&, std::vector<SocketId> announced);
  // Call with the key's current row and announcements, and again after each change.
  [[nodiscard]] bool are_pending(const SocketRegistryPtr&, std::span<const SocketId> announced,
                                 const messages::OutboxPtr&, const messages::PausedPaths&);

 private:
  std::vector<SocketId> announced_;  // the open waits for these first, until each is closed or withdrawn
  // Close events move from the registry to the outbox in the order of their ids, so it is enough to watch the
  // last one.
  SocketId last_in_registry_;
  // Once the last one has moved, the open waits for the untried close events up to this Message::number.
  std::optional<std::int64_t> last_message_;
};

// --- changes. A change for a socket that isn't in the registry has no effect.

struct OpenSocket {
  SocketPtr socket;
};
// Records that the app has handled a socket message. `close` is applied after the commit's other changes.
struct HandleMessage {
  // The `number` of a message that comes from the outbox, which has its own protection against duplicates.
  static constexpr std::int64_t deferred = 0;

  SocketId id;
  std::int64_t number;
  std::optional<std::string> state{};  // nullopt: unchanged
  std::optional<Payload> close{};
  std::optional<WallTime> expires{};  // as in Socket; nullopt: unchanged
};
// Moves a socket message to the outbox, because its entry member has to exit before the message can get a
// turn. The message then counts as handled. A socket's deferred messages are delivered in order, and its
// close event waits in the registry until they are gone.
struct DeferMessage {
  SocketId id;
  std::int64_t number;
  keys::ValuePtr body;  // with its Content-Type
  // Whether later opens wait for this message. False if the message is failing or is part of a long backlog.
  bool is_awaited = true;
  Millis timeout{};          // for each attempt
  Millis delay{};            // before the first attempt
  std::int64_t crashes = 0;  // earlier attempts during which the app or its host died
};
struct SendToSocket {  // a close payload also removes the socket
  SocketId id;
  Payload payload;
  std::int64_t reply_to = 0;
  // The close only reports that the connection has ended, so the socket's deferred messages are kept.
  bool is_from_entry = false;
};
struct Broadcast {  // a close payload also removes all recipients
  SocketId except;
  Payload payload;
};
struct RemoveDeadProcess {  // closes the sockets of a dead process, and removes its sender record
  ProcessId process;
};
struct RemoveSenderRecord {  // removes a former owner's sender record, once all its output has arrived
  ProcessId process;
};
// Tells the app, with a `resume` event, that output may have been lost.
struct ReportLoss {};
using SocketChange = std::variant<OpenSocket, HandleMessage, DeferMessage, SendToSocket, Broadcast,
                                  RemoveDeadProcess, RemoveSenderRecord, ReportLoss>;

[[nodiscard]] std::size_t bytes_of(const SocketChange&);  // memory usage
// False if the key's deferred messages would exceed limits::outbox_messages or limits::outbox_bytes. Awaited
// messages get a higher limit, so that one client's backlog can't crowd out the last messages of other
// clients.
[[nodiscard]] bool has_room(const messages::OutboxPtr&, const DeferMessage&);
// Whether the changes must be refused, either because another run of the same open or message has already
// changed the row, or because they set the state of a socket that has closed in the meantime.
[[nodiscard]] bool repeats_event(const SocketRegistryPtr&, std::span<const SocketChange>);

// Close events are exempt from the limits of an outbox, and any client that can open a socket can cause one, so those
// that fail need a bound of their own. Given a commit's changes and the resulting outbox, returns the further changes
// that enforce limits::failing_closes_bytes and limits::key_dead_closes.
[[nodiscard]] std::vector<messages::MessageChange> shed_failed_closes(
    const messages::OutboxPtr&, std::span<const messages::MessageChange>, keys::Version);

// Applies the socket changes of one commit, and collects the resulting registry, messages and output.
struct SocketRegistryEdit {
  const std::string& key;
  ProcessId self;
  WallTime now;
  Rng& rng;
  SocketRegistryPtr registry;
  const messages::OutboxPtr former_outbox;  // before the commit
  // Whether the row has to be written. Initialise it to true if the commit changes anything besides sockets.
  bool writes;
  std::vector<messages::MessageChange> messages{};
  std::vector<Output> outputs{};  // Output::row_count is left for the caller to set

  void apply(std::span<const SocketChange>, bool erases);
  // If the commit dead-letters a deferred message, also dead-letters the later messages of the same socket,
  // so that the app never sees a gap.
  void follow_dead_letters(std::span<const messages::MessageChange>);
  // Moves waiting close events to the outbox. Call if the row is being written, and pass the outbox with the
  // commit's other changes applied.
  void store_closes(messages::OutboxPtr, const messages::PausedPaths&);

 private:
  void apply_change(const OpenSocket&);
  void apply_change(const HandleMessage&);
  void apply_change(const DeferMessage&);
  void apply_change(const SendToSocket&);
  void apply_change(const Broadcast&);
  void apply_change(const RemoveDeadProcess&);
  void apply_change(const RemoveSenderRecord&);
  void apply_change(const ReportLoss&);
  void erase_all_sockets();
  void copy_state_to_next_deferred(SocketId);
  void close_socket(SocketId, const Payload&);
  void drop_deferred_messages(const std::function<bool(SocketId)>& is_closed, const Payload& close);
  void put_socket(SocketId, SocketPtr);
  void add_output(const Socket&, const Payload&);
  messages::Message& add_message(const Socket&, const SocketEvent&, keys::ValuePtr body);
};

}  // namespace ringside::sockets
