"""scripts/dev sim --mutations: do the tests find what is wrong? Faults of one line each are planted, one at a time, in a copy
of the sources below the build folder. The simulator has to find those in membership (daemon/swim) within --count seeds, the
unit tests those in the life of a request (daemon/forward, with --request) and in daemon/enqueue (with --enqueue).
Prints a table and the count; fails when fewer than --wanted are found.
"""
import argparse
import functools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
BUILDS = pathlib.Path(os.environ.get("RINGSIDE_BUILD") or ROOT / "build")
COPIED = ["CMakeLists.txt", "CMakePresets.json", "LICENSE", "README.md", "config", "daemon", "proto", "scripts", "tests"]

# What is wrong, where in daemon/swim, the text that is there, the text that is planted.
MUTATIONS = [
    ("any other incarnation wins, also a lower one", "precedence.hpp",
     "return incoming.incarnation > known.incarnation;", "return true;"),
    ("at one incarnation the better state wins", "precedence.hpp",
     "return incoming.status > known.status;", "return incoming.status < known.status;"),
    ("nobody refutes", "precedence.hpp",
     "about_self ? Verdict::refute", "about_self ? Verdict::ignore"),
    ("a tombstone creates a member", "precedence.hpp",
     "incoming.status == ringpop::Status::tombstone ? Verdict::ignore : Verdict::apply", "Verdict::apply"),
    ("a suspect has a millisecond less", "transitions.cpp",
     "deadline = now + *time;", "deadline = now + *time - Millis(1);"),
    ("suspects are never given up", "transitions.cpp",
     "return suspect_time(suspicion);", "return std::nullopt;"),
    ("the faulty are forgotten without a tombstone", "node.cpp",
     "if (due.from == tombstone) return remove(now, due.address, out);",
     "if (due.from == tombstone) return remove(now, due.address, out);\n  if (due.from == faulty) return members_.evict(due.address);"),
    ("who slept believes its timers", "node.cpp",
     "if (!config_.lifeguard.oversleep) return;", "return;"),
    ("suspects are not probed again", "node_probe.cpp",
     "return members_.pingable(address) || left_members",
     "return (members_.pingable(address) && members_.find(address)->status == ringpop::Status::alive) || left_members"),
    ("no helpers are asked", "node_probe.cpp",
     "if (helpers.empty()) {", "if (true) {"),
    ("a helper says that it reached whom it did not", "node_serve.cpp",
     "ringpop::PingReqResponse{std::move(batch.changes), answered, call.to, refused}",
     "ringpop::PingReqResponse{std::move(batch.changes), true, call.to, refused}"),
    ("a helper that did not reach the target does not answer", "node_serve.cpp",
     "if (!answered && pauses_.paused_since(call.sent))", "if (!answered) return;\n  if (false)"),
    ("who was reached is not in the ring for all that", "node_probe.cpp",
     "if (!unverified_.contains(address)) return;", "return;"),
    ("a member never recovers from its own slowness", "node_probe.cpp",
     "health_.add(-1);", "health_.add(0);"),
    ("helpers that say nothing are as good as a no", "prober.cpp",
     "return witnesses_.empty() ? Outcome::inconclusive : Outcome::unreachable;", "return Outcome::unreachable;"),
    ("changes are told for ever", "dissemination.cpp",
     "return ++at->second.sends >= limit_ ? changes_.erase(at) : std::next(at);", "return std::next(at);"),
    ("there is no full sync", "node_serve.cpp",
     "if (batch.changes.empty() && their_checksum != checksum() &&\n      full_syncs_.may_send(now.steady, members_.rows().size())) {", "if (false) {"),
    ("who has left stays in the ring", "../../proto/ringpop/messages.hpp",
     "return status == Status::alive || status == Status::suspect;",
     "return status != Status::faulty && status != Status::tombstone;"),
    ("everybody is probed once and never again", "prober.hpp",
     "        next_ = 0;\n", "        return nullptr;\n"),
    ("nobody looks for lost partitions", "node.cpp",
     "heal_clock_.should_check_now(now.steady, members_.living_count() + 1, rng_))",
     "heal_clock_.should_check_now(now.steady, members_.living_count() + 1, rng_) && false)"),
    ("a new member changes the ring and nobody is told", "membership.cpp",
     "if (was_in_ring != is_in || (is_in && moves_points)) {", "if (was_in_ring && !is_in) {"),
    ("silence is a refusal", "node_death.cpp",
     "if (failed.error() == make_error_code(Errc::refused)) return", "if (!failed) return"),
    ("a proof of death needs no witness", "death_probe.cpp",
     "if (!alone) return Next::ask;", "if (!alone) return Next::dead;"),
]

# The same in daemon/forward.
REQUEST_MUTATIONS = [
    ("what may have run is repeated, whatever it is", "routing.cpp",
     "return may_repeat(replayable) ? retry_after_possible_run(", "return true ? retry_after_possible_run("),
    ("the hop limit is ignored", "routing.cpp", "subject_.hops >= policy_.max_hops + (cluster.is_holder ? 1 : 0)", "false"),
    ("an owner whose ring differs is asked until the deadline", "routing.cpp",
     "std::min(ring_wait_ends_at_, now + policy_.ring_wait)", "never"),
    ("repeats at the app need no budget", "routing.cpp", "budget_->take(now);", "true;"),
    ("an outdated read pauses before it runs again", "routing.cpp", "outcome != Outcome::outdated && ", ""),
    ("a request waits on though its key has moved", "routing.cpp", "if (has_moved(cluster)) {", "if (false) {"),
    ("after the wait for a slot the app gets the keys of others", "request.cpp",
     "if (!routing_.is_ours(facts.cluster))\n", "if (false)\n"),
    ("a request on a stale connection surely did not run", "request.cpp",
     "was_resent_ = true;\n  routing_.may_have_run();\n", "was_resent_ = true;\n"),
    ("an app that refuses is asked for ever", "request.cpp", "std::exchange(was_resent_, true)", "was_resent_"),
    ("a client that takes nothing holds its response", "request.cpp", "if (backlog == 0) return never;", "if (true) return never;"),
    ("a long upload runs out of time", "request.cpp", "if (!is<Attempting>() || times_.limited) return;", "if (true) return;"),
    ("a write that a hung app has goes to the next owner, too", "request.cpp", "if (!read || !routing_", "if (!routing_"),
    ("requests that have waited are refused by a full owner", "request.cpp",
     "return routing_.has_waited() ? failed(facts, Outcome::not_executed) : give_up(Failure::limit);",
     "return give_up(Failure::limit);"),
]

# The same in daemon/enqueue. Each comment names the test of tests/unit/enqueue/imports_test.cpp that should find the fault.
ENQUEUE_MUTATIONS = [
    # "rows that were read before another import was stored are not imported"
    ("rows are imported twice", "model/imports.cpp", "if (each.read_at != last_import(draft.before)) return false;", ""),
    # "rows that were read before an erasure are not imported, but other changes don't matter"
    ("an erased job is imported", "model/imports.cpp", "(imports.empty() && !draft.commit->change.erases)", "imports.empty()"),
    # "an import deletes its rows, but not those that were committed after it read them"
    ("an import deletes a row that was committed late", "tables.cpp", " && last[1] == *last + 1", ""),
]

# The same in daemon/keys. tests/simulator/planted.py plants the faults of this list and the following ones.
STATE_MUTATIONS = [
    ("a value counts for every owner", "key.cpp", "access.ownership != 0 && ownership == access.ownership &&", "access.ownership != 0 &&"),
    ("a change that was replaced counts", "key.cpp", "has_unstored() && !activity->writes.has_tried(row.version)", "has_unstored()"),
    ("a read counts for requests that came after it", "key.cpp", "want_read(pending, context);",
     "want_read(pending, context);\n  if (pending.read > 1) --pending.read;"),
    ("requests see a row that was replaced while it was written", "key.cpp",
     "if (found->version.count() > stored.count()) take(*found, 0, now.wall, context);", ""),
    ("an older row replaces what was written", "key.cpp", "!has_unstored() && !is_older", "!has_unstored()"),
    ("requests see a value that has expired", "key.cpp", "row.value_at(now.wall),", "row.value,"),
    ("one request too many runs", "activity.cpp", "std::cmp_less(alone,", "std::cmp_less_equal(alone,"),
    ("a write runs beside reads", "activity.cpp", "return shared == 0 && ", "return "),
    ("reads overtake a waiting write", "key.cpp", "is_next = std::ranges::none_of(", "is_next = pending.may_share || std::ranges::none_of("),
    ("a call overwrites the change of another read", "activity.cpp", "if (!change.value) return false;", "return false;"),
    ("ids count after another member's change", "key.cpp", "responses = std::make_unique<ResponseIds>(found.version);", ""),
    ("a listing counts for any version", "response_ids.cpp", "since != since_ ||", "(since != since_ && false) ||"),
    ("every id is looked up", "key.cpp", "|| !may_have_response(next, now.wall);", ";"),
    ("requests that wait for a read are overtaken", "key.cpp", "queued = queued || next.takes_turn;", "queued = false;"),
    ("a change counts over any earlier version", "activity.cpp",
     "changed != Changed::no && saw != latest;", "changed != Changed::no && saw > latest;"),
    ("a call is not recorded with its change", "key.cpp", "if (change.call) row.calls =", "if (false) row.calls ="),
    ("each change gives the value a new version", "key.cpp",
     "  row.version = draft.version;", "  row.value_version = row.version = draft.version;"),
    ("answers leave before what they have seen is stored", "key.cpp", "has_unstored() && run.depends_on().count() > stored.count()", "false"),
    ("who gives up keeps others waiting", "key.cpp", "remove(id);\n  give_turns(", "remove(id);\n  if (false) give_turns("),
    ("requests that wait for a failed read hear nothing", "key.cpp",
     "is_down_for(hash);\n    if (!next.unchecked) context.events.emplace_back(Refused{next.id});", "is_down_for(hash);"),
    ("a write that failed is not repeated", "key.cpp", "failed();\n  want_write(", "failed();\n  if (false) want_write("),
    ("changes that came during a write are not written", "key.cpp",
     "  if (has_unstored()) {\n    want_write(context);\n  } else if", "  if"),
    ("a write whose reply was lost is taken for another member's", "key.cpp", "if (activity->writes.has_tried(has))", "if (result.stored)"),
    ("a refusal after a lost reply is certain", "key.cpp",
     "in_doubt ? CommitResult::unsure : CommitResult::refused", "CommitResult::refused"),
    ("a rejection after a lost reply is certain", "key.cpp", "in_doubt ? CommitResult::late : CommitResult::dropped", "CommitResult::dropped"),
    ("a locked row is not tried again", "key.cpp", "return context.queue(context.store.server_of(hash)).commits.add_locked(*this, now.steady);", "return;"),
    ("answers that have seen a refused change leave", "key.cpp", "run.is_stale = run.is_stale ||", "run.is_stale = run.is_stale &&"),
    ("what a former owner has changed is not read", "key.cpp",
     "for (auto& next : activity->queue.waiting) want_read(", "for (auto next : activity->queue.waiting) want_read("),
    ("a former owner does not name keys that requests wait for", "key.cpp",
     "!queue.waiting.empty() || queue.has_own_delivery", "queue.has_own_delivery"),
    ("a former owner does not name keys that reads run for", "key.cpp", "!run.reads_only || run.takes_turn", "!run.reads_only"),
    ("memory is never free again", "table.cpp", "bytes_ -= std::exchange(key.bytes, 0);", "key.bytes = 0;"),
    ("a key that returns to a member with a slow clock has its old row", "../control/view_maker.cpp",
     "<= latest_since_) cache_valid_since_ = ++latest_since_;", "<= latest_since_) cache_valid_since_ = latest_since_;"),
]

# Faults in the verdict on silence. The paths of this list and the following ones also begin at daemon/keys.
SILENCE_MUTATIONS = [
    ("a member trusts its cache while another one doubts", "../ownership/lease_arbiter.cpp",
     "if (doubt_ || renewal_ == Renewal::in_doubt) return permit;", "if (doubt_) return permit;"),
    ("the cache is trusted after the lease has ended", "../ownership/lease_arbiter.cpp", "permit.quiet_until : permit.confirms_until;", "permit.quiet_until : never;"),
    ("each side of a split goes on", "../ownership/lease_arbiter.cpp", "side.beats(*best)) best = &side;", "side.beats(side)) best = &side;"),
    ("the store confirms no suspicion", "../ownership/lease_arbiter.cpp", "  accuse(now);\n", ""),
    ("a member that alone lacks the store keeps its keys", "../ownership/lease_arbiter.cpp", "if (!asks_peers(now)) return;", "if (asks_peers(now)) return;"),
]

# Faults in the placement of keys.
PLACEMENT_MUTATIONS = [
    ("the holder is ignored", "../ownership/placement.cpp", "if (!known.holder.address.empty())", "if (false)"),
    ("a new owner does not wait for the handover", "../ownership/placement.cpp",
     "found.member.address == known.self)", "found.member.address == known.self && found.rule == Place::Rule::host)"),
    ("a new host does not wait for the handover", "../ownership/placement.cpp",
     "found.member.address == known.self)", "found.member.address == known.self && found.rule == Place::Rule::owner)"),
    ("an owner gets actors whose type its app lacks", "../ownership/placement.cpp",
     "if (!known.can_host || known.can_host(owner.address, former))", "if (true)"),
    ("a stay ends while a request is open", "../ownership/pin.cpp",
     "basis_ == Basis::here && open_ == 0 ?", "basis_ == Basis::here ?"),
    ("a claim expires while its holder serves the key", "../ownership/pin.cpp",
     "record(claim.member, now);", "assign(Basis::hinted, claim.member, now);"),
    ("one refusal ends a grant while another is in flight", "../ownership/pin.cpp",
     "is_registration() && grants_ > 0 ? Basis::claimed : Basis::none", "Basis::none"),
    ("a grant without an answer counts as accepted", "../ownership/pin.cpp",
     "assign(Basis::granted, member, now + limits::lost_grant_time)", "record(member, now)"),
    ("a refusal ends a grant that may still arrive", "../ownership/pin.cpp", "now + limits::lost_grant_time", "now"),
    ("a refusal removes a registration that is newer than its question", "../ownership/pin.cpp", " || (is_registration() && at_ > asked)", " || asked == never"),
    ("a hint replaces a registration", "../ownership/pin.cpp", "(basis_ == Basis::none || basis_ == Basis::hinted)", "basis_ != Basis::here"),
    ("a grant whose request the app has refused counts as accepted", "../ownership/pin.cpp",
     "assign(Basis::granted, member, std::max(at_, now))", "record(member, std::max(at_, now))"),
    ("registrations are never checked", "../ownership/pin.cpp", "if (record->pin.is_registration()) unchecked_", "if (false) unchecked_"),
    ("a request for an unknown key takes it from its holder", "../ownership/pin.cpp",
     "use == PinUse::request && basis_ != Basis::here", "use != PinUse::visit && basis_ != Basis::here"),
]

# Faults in the handover of keys.
HANDOVER_MUTATIONS = [
    ("a report with another layout counts", "../ownership/takeover.cpp", "answer && answer->ring == cluster_.layout.digest()", "answer.has_value()"),
    ("a report names no further members", "../ownership/takeover.cpp", "return {others.begin(), others.end()};", "return {};"),
    ("an answer without a release ends the wait", "../ownership/takeover.cpp", "if (!answer->has_more) abandon", "if (answer->releases.empty()) abandon"),
    ("the first report frees the keys of all members", "../ownership/takeover.cpp", "at->second.report == Member::Report::given", "true"),
    ("a key is released before its change is stored", "key.cpp", "return is_storing ||", "return (is_storing && false) ||"),
    ("a guest without a turn waits for the release", "table_handover.cpp", "!= nullptr : has_turn;", "!= nullptr : has_turn && false;"),
    ("a call that comes back waits for the release", "table_handover.cpp", "queue.find_caller(access.callers) != nullptr", "false"),
    ("a holder refuses a guest during its last turn", "table_handover.cpp", "handoffs.emplace_back(access.id, access.traffic);", "return Begun::moved;"),
    ("a drain keeps stays until its deadline", "../control/drain.cpp", "now.steady + timeout / 2", "now.steady + 2 * timeout"),
]

# Faults in messages.
MESSAGE_MUTATIONS = [
    ("a message is sent before it is stored", "../messages/model/outbox_timer.cpp", "is_stored(*message)", "(is_stored(*message) || true)"),
    ("a message is sent before it is due", "../messages/model/outbox_timer.cpp", "first.at > now.steady ? nullptr", "first.at == never ? nullptr"),
    ("a key has any number of deliveries in flight", "../messages/model/outbox_timer.cpp",
     "parked_.size() < limits::outbox_in_flight)", "parked_.size() < 100 * limits::outbox_in_flight)"),
    ("a poll does not correct a stale row", "../messages/model/outbox_timer.cpp", "  record.invalidate_cache();\n", ""),
    ("a receiver gets one delivery too many", "../messages/model/destinations.cpp",
     "? limits::receiver_in_flight :", "? limits::receiver_in_flight + 1 :"),
    ("a message overtakes one that has failed", "../messages/model/outbox.cpp",
     "(!message->keeps_order || ", "(!message->keeps_order || message->failures > 0 || "),
    ("a dead message is sent", "../messages/model/outbox.cpp", "if (!message.is_dead()) return void(", "if (true) return void("),
    ("a repeating message drifts", "../messages/model/message.cpp", "const WallTime last = keys::time_of(id);", "const WallTime last = now;"),
    ("every missed time is made up", "../messages/model/message.cpp", "((from - last) / every + 1) * every", "every"),
    ("a name replaces nothing", "../messages/model/outbox.cpp", "added->replaces(*each)", "false"),
    ("a cancel misses the next repetition", "../messages/model/outbox.cpp", "each->has_handle(change.id)", "each->id == change.id"),
    ("a message is late only after its receipt has expired", "receipt.cpp", "limits::receipt_time / 2", "limits::receipt_time * 2"),
    ("a late message is not looked up", "table.cpp", "lookup.key->name, lookup.is_delivery}", "lookup.key->name, false}"),
    ("a key forgets the receipts that it has stored", "key.cpp",
     "responses->add({kept.id, kept.expires, kept.response.size()}, now.wall);", "static_cast<void>(kept);"),
    ("a write is compared with messages that are not stored", "../messages/model/outboxes.cpp", "keys::Commit* const commit = draft.commit;",
     "keys::Commit* const commit = draft.commit;\n"
     "if (commit != nullptr) const_cast<keys::Key&>(commit->key).activity->writes.stored_parts.set(outbox_of(draft.before));"),
    ("an alarm stays after its delivery", "../messages/model/outboxes.cpp", "if (id == alarm_id(commit.alarm)) commit.alarm = {};", ""),
    ("the messages of a turn are not committed with it", "../messages/model/outboxes.cpp", "if (!changes.empty()) draft.set(",
     "if (!changes.empty() && !(commit != nullptr && commit->request.takes_turn)) draft.set("),
    ("an aborted turn counts as committed", "transaction.cpp", "aborted_.contains(transaction_id) ? aborted : committed", "committed"),
]

# Faults in held sockets.
SOCKET_MUTATIONS = [
    ("the roster forgets which message it has handled", "../sockets/model/registry.cpp", "handled->handled = message->number;", ""),
    ("output leaves before its commit", "../sockets/model/registries.cpp",
     "commit.actions.push_back(std::make_unique<SendOutput>(send_, std::move(edit.outputs)));",
     "SendOutput(send_, std::move(edit.outputs)).run(const_cast<keys::Key&>(commit.key), draft.writes ? draft.version : commit.key.row.version);"),
    ("a key moves while its output is in flight", "key.cpp", " activity->holds > 0 ||", ""),
    ("the mark of a dead owner causes no resume", "../sockets/model/registry.cpp",
     "if (find_socket(registry, {dead.process})) apply_change(ReportLoss());", ""),
    ("a mark stays after a planned move", "../sockets/sweeps.cpp", "reports_.add(key, \"moved=\" + to_string(record));", "--left;"),
    ("a queue does not report what it has given up", "../sockets/model/output_queue.cpp",
     "lost_.insert(output.sockets.begin(), output.sockets.end());", ""),
    ("an entry delivers a repeated push again", "../sockets/output_router.cpp", "if (serial != 0 && serial <= sender.serial) continue;", ""),
    ("the sockets of a dead entry stay listed", "../sockets/model/registry.cpp",
     "socket->id.process == dead.process", "socket->id.number == dead.process"),
    ("an entry that renews its lease counts as dead", "../sockets/model/process_watch.cpp", "each.beat_since = now;", "each.heard_at = now;"),
    ("the audit leaves a socket open that is not listed", "../sockets/held_sockets.cpp", "socket.core_.missing(Clock::now(), unlisted());", ""),
    ("the audit leaves a socket listed that is gone", "../sockets/held_sockets.cpp", "if (!sockets_.contains(id.number))", "if (false)"),
    ("an open does not wait for earlier closes", "../sockets/model/registries.cpp",
     "return std::make_shared<AfterEarlierCloses>(outboxes_);", "return nullptr;"),
    ("an open does not wait for an announced close", "../sockets/model/registry.cpp", "if (!announced_.empty()) return true;", ""),
    ("an open waits for a close that has failed", "../sockets/model/registry.cpp", " message.attempts.runs > 0 ||", ""),
    ("waiting messages are dropped when the connection ends", "../sockets/model/connection.cpp", "client_ = Gone{now, messages_};",
     "client_ = Gone{now, messages_};\ndrop_messages();"),
    ("a message that kills its host is retried without limit", "../sockets/model/connection.cpp",
     "(attempt == app_lost || attempt == member_lost)", "attempt == app_lost"),
]

# Faults in items and steps.
ITEM_MUTATIONS = [
    ("a turn misses the items of commits in flight", "../items/calls.cpp", "overlay.add(commit->changes);", "static_cast<void>(commit);"),
    ("a turn misses the items of its own calls", "../items/calls.cpp", "if (turn.change) overlay.add(", "if (false) overlay.add("),
    ("a turn reads items that are newer than its value", "../items/calls.cpp", "!turn_items_->builds_on(*fetched.version)", "false"),
    ("a commit ignores that the items it has read have changed", "../items/model/items.cpp", "if (before && !before->follows_from(",
     "if (false && !before->follows_from("),
    ("a change from outside does not wait for the turn", "../items/calls.cpp", ".takes_turn = true", ".takes_turn = false"),
    ("a confirmed write drops the items of later commits", "../items/model/items.cpp", "rest->unstored.assign(later, unstored.end());", ""),
    ("a deleted range spares the items that were just put", "../items/model/items.cpp",
     "items_.erase(items_.lower_bound(range.start), items_.lower_bound(range.end));", ""),
    ("a read ignores tombstones", "../items/tables.cpp", "tombstone.hides(at->item.name, at->version)", "false"),
    ("a tombstone hides the items of its own commit", "../items/tables.cpp", "at->item.name, at->version)", "at->item.name, at->version - 1)"),
    ("a purge deletes items that are newer than its tombstone", "../items/tables.cpp", "calls.push_back({delete_hidden_rows, parameters});",
     'static const std::string all = "DELETE" + items_in_range + " AND $5 + $6 > 0";\ncalls.push_back({all, parameters});'),
    ("an erasure does not wait for the purge", "../worker/state/state_call.cpp", "if (std::ranges::none_of(context_.declarations->tables, &store::PartTables::needs_purge))", "if (erased_)"),
    ("a job from another key leaves its steps behind", "../steps/model/steps.cpp", "commit.request.is_delivery &&", "false &&"),
    ("recording a step deletes the job's earlier ones", "../steps/model/steps.cpp", "Steps::Usage& used =",
     "after->unstored.push_back({draft.version, draft.now, {step.job, {}, nullptr}});\nSteps::Usage& used ="),
    ("a turn conflicts with the items of its own nested call", "../items/model/items.cpp", "callers_after(*after, *draft.commit);", "{};"),
]

# Faults in fair queueing and in the limits of queues.
QUEUE_MUTATIONS = [
    ("the app's slots ignore which queue a job is in", "../messages/model/job_slots.cpp", "entry.queue_ = queue;", "entry.queue_ = {};"),
    ("one queue may take all of the app's slots", "../messages/model/job_slots.cpp", "all - headroom, 1,", "all, 1,"),
    ("a queue gets one permit too many", "../messages/model/permit_issuer.cpp", "queue.held < limit.concurrency", "queue.held <= limit.concurrency"),
    ("permits ignore the rate", "../messages/model/permit_issuer.cpp", "if (next_permit() > now) return schedule(at, next_permit());", ""),
]
# Long outboxes and shared commits. `scripts/dev simulator --outboxes` has them in every seed.
OUTBOX_MUTATIONS = [
    ("a new message passes its receiver's spilled ones", "../messages/model/spill.cpp",
     "if (find_list(ListKind::receiver, message.receiver) != nullptr) return true;", ""),
    ("a refill ignores earlier messages in other queues", "../messages/model/spill.cpp", "if (each.is_blocked) blocked", "if (false) blocked"),
    ("a named message passes spilled ones", "../messages/model/spill.cpp", "if (!message.may_be_early) return false;", "if (true) return false;"),
    ("a refilled message stays in its list", "../messages/model/spill.cpp", "spill_log.add({spilled.message, spilled.list, 0, version});", ""),
    ("a spill list ends with its first page", "../messages/model/spill.cpp", "has_seen_all ? known : std::max(totals.messages, known)", "0"),
    ("a receiver assumes that it has handled the previous message", "response_ids.cpp",
     "return std::ranges::find(recent_receipts_, id) != recent_receipts_.end();", "return bool(id);"),
    ("a message never names its predecessor", "../messages/model/outbox.cpp", "if (!message.keeps_order) return nullptr;", "if (true) return nullptr;"),
    ("a page counts as complete for messages that spilled while it was read", "../messages/tables.cpp",
     "page.since = std::min(page.since, wanted.since);", ""),
    ("a replacement doesn't wait for an unconfirmed message", "../messages/model/outbox_timer.cpp",
     "any_of(unconfirmed_, is_unsettled))", "any_of(unconfirmed_, is_unsettled) && false)"),
    ("a blocked page hides the rest of its list", "../messages/model/spill.cpp",
     "totals.blocked_before = first_unseen->number;", "totals.blocked_before = totals.last_number + 1;"),
    ("blocked messages are never read again", "../messages/model/spill.cpp",
     "if (list->kind == ListKind::queue) unblock_after(spilled.message->number);", ""),
]


def run(command, **options):
    return subprocess.run([str(c) for c in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          check=False, **options)


def copy_sources(copy, changed=None):
    """Only what differs is written, so that a second run compiles little. `changed` has other texts for some paths."""
    for name in COPIED:
        source = ROOT / name
        files = [source] if source.is_file() else [p for p in source.rglob("*") if p.is_file() and "__pycache__" not in p.parts]
        for path in files:
            target = copy / path.relative_to(ROOT)
            target.parent.mkdir(parents=True, exist_ok=True)
            text = (changed or {}).get(str(path.relative_to(ROOT)))
            content = text.encode() if text else path.read_bytes()
            if not target.exists() or target.read_bytes() != content:
                target.write_bytes(content)
                shutil.copymode(path, target)
        for old in list((copy / name).rglob("*")):  # the build would compile a file that the project no longer has
            if old.is_file() and not (ROOT / old.relative_to(copy)).exists():
                old.unlink()


def build(tree, target):
    done = run(["ninja", "-C", tree, target])
    if done.returncode != 0:
        sys.exit(f"mutations: it does not build\n{done.stdout[-3000:]}")


def planted_in(folder, mutation):
    """The file with this fault."""
    title, name, there, planted = mutation
    original = (ROOT / folder / name).read_text()
    if original.count(there) != 1:
        sys.exit(f"mutations: '{title}' fits {original.count(there)} places in {folder}/{name}; bring the list up to date")
    return original.replace(there, planted)


def simulated(tree, count):
    """How the simulator finds the fault; nothing: it does not."""
    done = run([tree / "ringside_sim", "--count", count])
    seed = re.search(r"^seed (\d+)$", done.stdout, re.MULTILINE)
    why = re.search(r"^VIOLATED: (.*)$", done.stdout, re.MULTILINE)
    if seed:
        return f"seed {seed[1]}: {why[1]}"
    return None if done.returncode in (0, 1) else f"crashed ({done.returncode})"


def tested(program, files, tree, _):
    """The first unit test of these files that fails; nothing: none does."""
    done = run([tree / program, "-#", ",".join(f"[#{name}]~[.]" for name in files), "--abort"], cwd=ROOT)
    title = re.search(r"^-{50,}\n(.*)\n", done.stdout, re.MULTILINE)
    return None if done.returncode == 0 else title[1] if title else f"crashed ({done.returncode})"


SUITES = {
    "swim": ("daemon/swim", MUTATIONS, "release", "ringside_sim_tool", simulated),
    "request": ("daemon/forward", REQUEST_MUTATIONS, "dev", "test_core",
                functools.partial(tested, "test_core", ["request_test", "routing_test", "outdated_test", "destinations_test"])),
    "enqueue": ("daemon/enqueue", ENQUEUE_MUTATIONS, "dev", "test_enqueue", functools.partial(tested, "test_enqueue", ["imports_test"])),
}


def main():
    parser = argparse.ArgumentParser(prog="scripts/dev sim --mutations", description=__doc__)
    parser.add_argument("--request", dest="suite", action="store_const", const="request", default="swim",
                        help="faults in the life of a request")
    parser.add_argument("--enqueue", dest="suite", action="store_const", const="enqueue", help="faults in the import of jobs from SQL")
    parser.add_argument("--count", type=int, default=1000, help="seeds for each (1000)")
    parser.add_argument("--wanted", type=int, help="how many must be found (all but one)")
    parser.add_argument("--only", type=int, help="this number of the list alone")
    parser.add_argument("--fit", action="store_true", help="only see whether each still fits the code")
    options = parser.parse_args()
    for folder, mutations, *_ in SUITES.values():
        for mutation in mutations:
            planted_in(folder, mutation)
    for mutation in (STATE_MUTATIONS + PLACEMENT_MUTATIONS + HANDOVER_MUTATIONS + MESSAGE_MUTATIONS + SILENCE_MUTATIONS + SOCKET_MUTATIONS
                     + ITEM_MUTATIONS + QUEUE_MUTATIONS + OUTBOX_MUTATIONS):
        planted_in("daemon/keys", mutation)
    if options.fit:
        return
    folder, mutations, preset, target, find = SUITES[options.suite]
    copy, tree = BUILDS / "mutations" / "source", BUILDS / "mutations" / preset
    copy_sources(copy)
    configured = run(["cmake", "--preset", preset, "-B", tree], cwd=copy)
    if configured.returncode != 0:
        sys.exit(f"mutations: {configured.stdout}")
    found = 0
    chosen = [options.only] if options.only else range(1, len(mutations) + 1)
    for number in chosen:
        title, name, _, _ = mutation = mutations[number - 1]
        path = copy / folder / name
        original = path.read_text()
        path.write_text(planted_in(folder, mutation))
        try:
            build(tree, target)
            started = time.monotonic()
            how = find(tree, options.count)
            took = time.monotonic() - started
        finally:
            path.write_text(original)
        found += how is not None
        print(f"{number:3}  {title:55}  {how or 'NOT FOUND'}  ({took:.0f} s)", flush=True)
    print(f"{found} of {len(chosen)} planted faults found")
    sys.exit(0 if found >= min(options.wanted or len(mutations) - 1, len(chosen)) else 1)


if __name__ == "__main__":
    main()
