#include "daemon/messages/message_list.hpp"

#include "daemon/base/text.hpp"
#include "daemon/messages/delivery_call.hpp"
#include "daemon/messages/worker.hpp"

namespace ringside::messages {
namespace {

using MessagePage = store::Page<KeyedMessage>;

// Returns a key's resident messages, with its alarm first.
store::Answer<std::vector<MessagePtr>> read_pending_messages(store::Store& store, std::string_view key) {
  const auto rows = store.read({&key, 1});
  if (!rows) return rows.error();
  const keys::Row& row = rows->front();
  std::vector<MessagePtr> all;
  if (row.alarm != WallTime{})
    all.push_back(std::make_shared<const Message>(alarm_of(key, row.alarm, row.alarm_trace)));
  const OutboxPtr outbox = outbox_of(row.parts);
  std::ranges::copy(messages_of(outbox), std::back_inserter(all));
  return all;
}

// When a single key is listed, the first page begins with that key's alarm.
store::Answer<MessagePage> read_messages(store::Store& store, const MessageScan& scan, int most) {
  auto page = list_messages(store, scan, most);
  if (!page || scan.key.empty() || scan.after_number != 0 || scan.only_failed || scan.only_repeating)
    return page;
  const auto pending = read_pending_messages(store, scan.key);
  if (!pending) return pending.error();
  if (!pending->empty() && pending->front()->is_alarm() && scan.has(*pending->front()))
    page->items.insert(page->items.begin(), {scan.key, pending->front()});
  return page;
}

store::Answer<MessagePtr> read_chosen_message(store::Store& store, const std::string& key,
                                              const MessageChoice& choice) {
  // In this order, because a message may move from the first place to the second meanwhile.
  const auto spilled = find_spilled(store, key, choice);
  if (!spilled) return spilled.error();
  if (!spilled->messages.empty()) return spilled->messages.front().message;
  const auto pending = read_pending_messages(store, key);
  if (!pending) return pending.error();
  for (const MessagePtr& each : *pending)
    if (choice.has(*each)) return each;
  const auto dead = find_dead(store, key, choice);
  if (!dead) return dead.error();
  return dead->messages.empty() ? nullptr : dead->messages.front();
}

}  // namespace

void MessageList::start(const worker::IncomingRequest& call, bool) {
  std::string_view target = call.http().target;
  if (take_prefix(target, pauses_path)) {
    const auto pattern = read_pause_pattern(target);
    return pattern ? serve_pauses(*pattern) : refuse(pattern.error());
  }
  if (target.starts_with(queues_path)) {
    if (!call.is_read())
      return refuse(
          {api::Code::method_not_allowed, "send GET /v1/queues, or PUT or DELETE /v1/pauses?queue={name}"});
    const auto query = worker::query_of(target);
    return query ? reply_with_queues(*query) : refuse(query.error());
  }
  if (target.starts_with(failures_path)) {
    if (!call.is_read()) return refuse({api::Code::method_not_allowed, "send GET /v1/failures"});
    const auto query = worker::query_of(target);
    return query ? reply_with_failures(*query) : refuse(query.error());
  }
  if (!call.is_read())
    return refuse({.code = api::Code::bad_request,
                   .detail = "the path does not specify a message; nothing was changed",
                   .remedy = "Send DELETE /v1/messages/{key}/{id}, or POST /v1/messages/{key}/{id}/retry."});
  if (!call.key.empty()) return reply_with_message();
  const auto query = worker::query_of(target);
  query ? reply_with_list(*query) : refuse(query.error());
}

void MessageList::cancel() {
  query_.cancel();
  for (worker::OwnCall& call : member_calls_) call.cancel();
}

void MessageList::reply_with_list(const api::Query& query) {
  const auto most = worker::page_limit(query);
  const auto parsed = most ? read_message_query(query, *most) : most.error();
  if (!parsed) return refuse(parsed.error());
  query_.run(
      parsed->scan.key, [=](store::Store& store) { return read_messages(store, parsed->scan, parsed->most); },
      [=, this](const MessagePage& page) {
        reply_with_states(page.items, std::bind_front(render_message_list, page, *parsed));
      });
}

void MessageList::reply_with_message() {
  const auto choice = read_message_choice(request().http().target, {});
  if (!choice) return refuse(choice.error());
  const std::string key = request().key;
  query_.run(
      key, [=](store::Store& store) { return read_chosen_message(store, key, *choice); },
      [=, this](const MessagePtr& message) {
        if (!message) return refuse(no_such_message(*choice));
        const KeyedMessage found{key, message};
        reply_with_states({&found, 1}, std::bind_front(render_message_with_body, found));
      });
}

// Starting a delivery writes nothing to the store, so we have to ask the members which messages are running.
void MessageList::reply_with_states(std::span<const KeyedMessage> messages,
                                    std::function<std::string(const MessageStates&)> render) {
  const auto then = [this, render](const std::string& running) {
    MessageStates states{*node_of(context_).paused()};
    for (const std::string& line : split(running, '\n'))
      if (const auto id = keys::parse_repeat_id(line)) states.running.insert(*id);
    reply_text(200, render(states));
  };
  const auto is_due = [now = context_.key_service->now().wall](const KeyedMessage& each) {
    return !each.message->is_dead() && each.message->due <= now + limits::alarm_poll;
  };
  std::ranges::any_of(messages, is_due) ? get_from_all_members(running_path, then) : then({});
}

void MessageList::reply_with_queues(const api::Query& query) {
  const auto most = worker::page_limit(query);
  const auto scan = most ? read_queue_query(query, *most) : most.error();
  if (!scan) return refuse(scan.error());
  const WallTime now = context_.key_service->now().wall;
  query_.run(
      {}, [=](store::Store& store) { return count_queues(store, *scan, now); },
      [=, this](const std::vector<QueueDepth>& depths) {
        get_from_all_members(activity_path, [=, this](const std::string& measured) {
          reply_text(200, render_queue_list(*scan, depths, parse_queue_activities(measured),
                                            {*node_of(context_).paused(), context_.view->queue_limits.get()},
                                            context_.key_service->now().wall));
        });
      });
}

void MessageList::reply_with_failures(const api::Query& query) {
  if (auto problem = api::refuse_other_parameters(query, {"limit"})) return refuse(std::move(*problem));
  const auto most = worker::page_limit(query);
  if (!most) return refuse(most.error());
  reply_page([most = *most](store::Store& store) { return group_failures(store, most + 1); },
             [most = *most, states = MessageStates{*node_of(context_).paused()}](const auto& groups) {
               return render_failure_groups(groups, most, states);
             });
}

void MessageList::serve_pauses(const std::string& pattern) {
  const std::string_view method = request().http().method;
  const bool pauses = method == "PUT";
  if (pattern.empty() ? !request().is_read() : !pauses && method != "DELETE")
    return refuse({api::Code::method_not_allowed,
                   "send GET /v1/pauses, or PUT or DELETE /v1/pauses/{path} or /v1/pauses?queue={name}"});

  const auto change = [=](store::Store& store) -> store::Answer<bool> {
    const auto done = set_paused(store, pattern, pauses);
    return done ? store::Answer<bool>(true) : done.error();
  };
  const auto announce = [this](bool) {
    get_from_all_members(paused_path, [this](const auto&) { reply_text(204); });
  };
  query_.run({}, paused_paths, [=, this](const PausedPaths& paused) {
    if (pattern.empty()) return reply_text(200, render_paused_paths(paused));
    const bool is_paused = std::ranges::count(paused.patterns, pattern) > 0;
    std::string_view name = pattern;
    const std::string noun = take_prefix(name, PausedPaths::queue_prefix) ? "queue" : "path";
    if (!pauses && !is_paused)
      return refuse({.code = api::Code::not_found,
                     .detail = "the " + noun + " " + quote(name) + " is not paused",
                     .remedy = "Use the " + noun + " exactly as `ringside status` shows it."});
    if (!is_paused && paused.patterns.size() >= limits::paused_paths)
      return refuse({.code = api::Code::conflict,
                     .detail = std::to_string(limits::paused_paths) +
                               " paths and queues are paused, which is the limit",
                     .remedy = "Resume some of them, or pause their common prefix followed by *."});
    query_.run({}, change, announce);
  });
}

void MessageList::get_from_all_members(std::string_view target,
                                       std::function<void(const std::string&)> then) {
  const worker::OwnCall::Callback on_member_response =
      [this, on_all_done = std::make_shared<decltype(then)>(std::move(then)),
       bodies = std::make_shared<std::string>()](const worker::OwnCall::Answer& answer) {
        if (answer.status == 200) *bodies += answer.body;
        if (!std::ranges::all_of(member_calls_, &worker::OwnCall::is_idle)) return;
        member_calls_.clear();
        (*on_all_done)(*bodies);
      };
  member_calls_.clear();
  const auto send_to_member = [&](std::string_view member) {
    member_calls_.emplace_back(context_).send(
        {.method = "GET", .target = target, .timeout = limits::members_ask_time, .node = member},
        on_member_response);
  };
  send_to_member(context_.view->name);
  for (const api::MemberView& member : context_.view->members)
    if (api::may_use_keys(member)) send_to_member(member.name);
}

}  // namespace ringside::messages
