#include "daemon/enqueue/importer.hpp"

#include "daemon/enqueue/call.hpp"
#include "daemon/enqueue/limits.hpp"

namespace ringside::enqueue {

// The first poll is delayed, so that it doesn't compete with the queries that a member needs in order to start.
void Importer::start() {
  on_ring();
  next_poll_.after(limits::enqueued_fast_poll);
}

void Importer::on_ring() {
  own_slices_ =
      ring::slices_at(*context_.view->ring, context_.view->address, [](std::string_view) { return false; });
}

void Importer::stop() {
  is_stopped_ = true;
  next_poll_.cancel();
}

void Importer::poll() {
  next_poll_.after(notifications_ && !notifications_->is_listening() ? Millis(limits::enqueued_fast_poll)
                                                                     : Millis(limits::enqueued_poll));
  std::erase_if(keys_, [](const auto& each) { return each.second == Progress::failed; });
  unsearched_ = own_slices_;
  advance();
}

void Importer::advance() {
  if (is_stopped_) return;
  while (!queue_.empty() && running_ < limits::imports_at_once) start_import();
  if (queue_.size() >= limits::enqueued_page) return;
  begin_searches();
  for (auto& [server, search] : searches_)
    if (!search.is_reading) read_page(server, search);
}

// --- imports

void Importer::start_import() {
  const std::string key = std::move(queue_.front());
  queue_.pop_front();
  keys_[key] = Progress::running;
  ++running_;
  const auto idle = std::ranges::find_if(calls_, &worker::OwnCall::is_idle);
  worker::OwnCall& call = idle == calls_.end() ? calls_.emplace_back(context_) : *idle;
  call.send({.key = key, .method = "POST", .target = import_path, .timeout = limits::import_time},
            [this, key](const worker::OwnCall::Answer& answer) { on_import_end(key, answer.status); });
}

// A key with more jobs goes to the back of the queue, so that it can't hold up other keys.
void Importer::on_import_end(const std::string& key, int status) {
  --running_;
  const auto at = keys_.find(key);
  if (status != all_imported && status != more_to_import) {
    at->second = Progress::failed;
  } else if (status == more_to_import || at->second == Progress::found_again) {
    at->second = Progress::queued;
    queue_.push_back(key);
  } else {
    keys_.erase(at);
  }
  advance();
}

// --- searches

// Each server is searched on its own thread, so that a Citus worker that is down delays only its own keys.
void Importer::begin_searches() {
  ring::Slices rest = unsearched_;
  for (keys::ServerId server = 0; server < keys::most_servers && rest.any(); ++server) {
    const ring::Slices slices = rest & context_.key_service->store.slices_of(server);
    rest ^= slices;
    if (slices.any() && searches_.try_emplace(server, Search{slices}).second) unsearched_ ^= slices;
  }
}

void Importer::read_page(keys::ServerId server, Search& search) {
  search.is_reading = true;
  context_.store->query_server(
      server,
      [search, subscribes = !notifications_](store::Store& store) -> store::Answer<Found> {
        auto page = keys_with_jobs(store, search.slices, search.after);
        if (!page) return std::move(page).error();
        auto subscription = subscribes && !page->items.empty() ? store.subscription() : nullptr;
        return Found{std::move(*page), std::move(subscription)};
      },
      [this, server, &batch = context_.batch](store::Answer<Found> result) {
        batch.post(
            [this, server, found = std::move(result)]() mutable { on_page(server, std::move(found)); });
      });
}

// After a failure, which the store's thread logs, the next poll starts over.
void Importer::on_page(keys::ServerId server, store::Answer<Found> found) {
  if (found && found->keys.last)
    searches_.at(server) = {searches_.at(server).slices, *found->keys.last};
  else
    searches_.erase(server);
  if (!found) return;
  if (found->subscription && !notifications_)
    notifications_.emplace(std::move(found->subscription), [this] {
      context_.batch.post([this] {
        unsearched_ |= notifications_->take_slices() & own_slices_;
        advance();
      });
    });
  for (std::string& key : found->keys.items) add_key(std::move(key));
  advance();
}

void Importer::add_key(std::string key) {
  const ring::Snapshot& ring = *context_.view->ring;
  if (const auto owner = ring.owner(key); !owner || owner != ring.find_address(context_.view->address))
    return;
  const auto [at, is_new] = keys_.try_emplace(key, Progress::queued);
  if (is_new) queue_.push_back(std::move(key));
  if (at->second == Progress::running) at->second = Progress::found_again;
}

}  // namespace ringside::enqueue
