// Encodes and filters socket output. A push is a batch of it that a key's owner sends to the member that has
// the clients' connections.
//
// In a push, each output is encoded as a line of hex numbers followed by its data. Every number is followed
// by a space. The numbers are serial, kind, code, reply_to, owner, both parts of row_count, made, the size of
// the data, and then the socket numbers, each as the difference from the previous one.
#include "daemon/sockets/model/output.hpp"

#include <charconv>

#include "daemon/base/text.hpp"
#include "daemon/sockets/limits.hpp"

namespace ringside::sockets {
namespace {

void append_push_numbers(std::string& line, auto... numbers) {
  std::array<char, 16> digits;
  for (const std::uint64_t each : {static_cast<std::uint64_t>(numbers)...})
    line.append(digits.data(), std::to_chars(digits.begin(), digits.end(), each, 16).ptr) += ' ';
}

bool take_push_numbers(std::string_view& line, auto&... numbers) {
  const auto take_number = [&line](auto& number) {
    const std::string_view word = take_until(line, ' ');
    const auto [end, error] = std::from_chars(word.begin(), word.end(), number, 16);
    return error == std::errc() && end == word.end();
  };
  return (take_number(numbers) && ...);
}

}  // namespace

std::string to_string(SocketId id) {
  return to_string(keys::RepeatId{id.process, id.number});
}

std::optional<SocketId> parse_socket_id(std::string_view text) {
  const auto id = keys::parse_repeat_id(text);
  return id ? std::optional(SocketId{id->high, id->low}) : std::nullopt;
}

std::size_t Output::bytes() const {
  return sizeof(Output) + key.size() + payload.data->bytes().size() + sizeof(std::uint64_t) * sockets.size();
}

void append_output(std::string& push, const SerialOutput& item) {
  const Output& output = item.output;
  const std::string_view data = output.payload.data->bytes();
  append_push_numbers(push, item.serial, output.payload.kind, output.payload.code, output.reply_to,
                      output.owner, output.row_count.first, output.row_count.second,
                      output.made.time_since_epoch().count(), data.size());
  std::uint64_t last = 0;
  for (const std::uint64_t number : output.sockets)
    append_push_numbers(push, number - std::exchange(last, number));
  push.append("\n").append(data);
}

std::optional<std::vector<SerialOutput>> parse_push(std::string_view push) {
  std::vector<SerialOutput> items;
  while (!push.empty()) {
    auto& [serial, output] = items.emplace_back();
    std::string_view line = take_until(push, '\n');
    std::uint8_t kind = 0;
    std::size_t size = 0;
    std::uint64_t made = 0;
    if (!take_push_numbers(line, serial, kind, output.payload.code, output.reply_to, output.owner,
                           output.row_count.first, output.row_count.second, made, size) ||
        Payload::Kind{kind} > Payload::Kind::loss || size > push.size() || made > INT64_MAX / 2)
      return std::nullopt;
    for (std::uint64_t number = 0, distance = 0; !line.empty(); output.sockets.push_back(number += distance))
      if (!take_push_numbers(line, distance)) return std::nullopt;
    output.made = WallTime(Millis(made));
    output.payload.kind = Payload::Kind{kind};
    output.payload.data = keys::Value::make(push.substr(0, size));
    push.remove_prefix(size);
  }
  return items;
}

// `row_count` can go backwards for two reasons. Output from a former owner may arrive after that of the new
// owner, in which case its timestamp is older too. Or the database has failed over to a replica that is
// missing commits, in which case the output is new.
OutputFilter::Verdict OutputFilter::judge(const Output& output) {
  if (output.payload.kind == Payload::Kind::close) return Verdict::passes;
  const bool has_row_count_fallen = output.row_count < last_row_count_;
  const bool is_late = has_row_count_fallen && output.owner != last_owner_ &&
                       output.made <= last_made_ + limits::output_clock_skew;
  if (output.payload.kind == Payload::Kind::loss || is_late) return Verdict::lost;
  const bool is_repeat = output.reply_to != 0 && output.reply_to <= last_reply_to_;
  if (is_repeat && has_row_count_fallen) return Verdict::repeated;  // the next output reports the rollback
  std::tie(last_owner_, last_row_count_, last_made_) = std::tie(output.owner, output.row_count, output.made);
  if (is_repeat) return Verdict::repeated;
  last_reply_to_ = std::max(last_reply_to_, output.reply_to);
  return has_row_count_fallen ? Verdict::rolled_back : Verdict::passes;
}

}  // namespace ringside::sockets
