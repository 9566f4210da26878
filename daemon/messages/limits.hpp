// The limits and timeouts of messages, including alarms and reminders.
//
// A key's outbox holds the messages that it has yet to deliver. A delivery is the request that carries a
// stored message to its receiving key. An isolated retry runs a message that is suspected of crashing the app
// apart from other deliveries. A turn is a request's exclusive access to its key, and its changes are
// committed together.
#pragma once

#include "daemon/base/limits.hpp"
#include "daemon/base/queue_names.hpp"
#include "daemon/base/time.hpp"

namespace ringside::limits {

// Limited queues. Each of their deliveries needs a permit from the member that owns the queue's name.
inline constexpr std::int64_t permits_ahead = 32;  // most unstarted permits of one queue at one member
inline constexpr auto rate_catch_up = 100ms;       // how much of a delay a queue with a rate makes up for
inline constexpr auto queue_pause_max = 1h;        // the longest that a Retry-After pauses a queue
inline constexpr auto permit_heartbeat = 1s;       // between batches, while a member holds or wants permits
inline constexpr auto permit_lease = 10s;          // a member that is silent for this long loses its permits
// How long a job waits for its key before it returns its permit, at first.
inline constexpr auto permit_key_wait = 1s;
inline constexpr auto busy_key_wait = 10min;       // how long it then waits without one before it tries again
inline constexpr Millis turn_reservation = 200ms;  // how long the key is then kept free for it
inline constexpr std::size_t remembered_key_waits =
    10'000;  // most jobs for which a member remembers a longer time
inline constexpr auto staged_jobs_retry =
    10ms;  // how long a cancellation in a turn waits before it searches again
// How many of a key's queues may have no room for it before it stops trying its other ones.
inline constexpr std::size_t queue_refusals = 8;
inline constexpr auto permit_call_time = 2s;
inline constexpr auto permit_retry = 200ms;              // the delay after a failed call
inline constexpr std::size_t permit_batch_lines = 2000;  // most claims, and most grants, in one call
inline constexpr std::size_t permit_batch_bytes = 2 * permit_batch_lines * (queue_name_bytes + 64);
// An owner with more queues than this forgets the rate and the pause of a queue as soon as it is idle.
inline constexpr std::size_t remembered_queues = 100'000;
inline constexpr std::size_t metered_queues = 20'000;  // most queues whose rate a member measures

inline constexpr std::size_t message_bytes = 256 * 1024;  // largest message body
inline constexpr std::size_t message_target_bytes = 2048;
inline constexpr std::size_t message_field_bytes = 256;     // longest name, Content-Type or failure cause
inline constexpr std::size_t message_context_bytes = 1024;  // longest tracestate, and longest baggage
// Most messages that one turn sends, cancels or retries, and the total memory of those that it sends.
inline constexpr std::size_t turn_messages = 10'000;
inline constexpr std::size_t turn_message_bytes = 32 * 1024 * 1024;
// Most messages of one key that can't be spilled to the store (model/spill.hpp), and their total memory.
inline constexpr std::size_t outbox_messages = 2000;
inline constexpr std::size_t outbox_bytes = 8 * 1024 * 1024;
// When an outbox starts to spill. It keeps this many ordered messages for each receiver in memory, and this many receivers
// for each queue. It only keeps a new delayed message while it has fewer than resident_delayed messages of any kind.
inline constexpr std::size_t resident_per_receiver = 128, resident_per_queue = 256, resident_delayed = 32;
// Once the spillable messages in memory reach either of these, each receiver or queue only gets refill_min at a time.
// A refill also makes at most that many QueueChecks.
inline constexpr std::size_t resident_messages = 1024, resident_bytes = 1024 * 1024, refill_min = 16;
// Failing messages stay resident, and stop their queue's refills at this size or at outbox_messages. It is small enough for the key
// to remain cacheable with the default state.memory.
inline constexpr std::size_t resident_bytes_max = 2 * resident_bytes;
inline constexpr std::size_t spilled_queues = 256;  // any further queues of an outbox share one spill list
// The most that one step of a purge deletes after an erasure, because the requests of other keys may be waiting for it.
inline constexpr std::int64_t purged_messages = 1000, purged_bytes = 4 * 1024 * 1024, purged_lists = 32;
// How many messages can be made resident by id before the refills that are being read have to start again.
inline constexpr std::size_t remembered_unspills = 256;
// A turn that handles a message may exceed the limits of its outbox by this factor. Otherwise, handlers that send messages
// would deadlock once the outboxes are full.
inline constexpr std::size_t outbox_reserve_factor = 2;
// Most concurrent deliveries of one queue from one key to other keys, with at most one per receiver.
inline constexpr std::size_t outbox_in_flight = 16;
// A delivery is *unconfirmed* from the end of its turn until its receiver's change is stored, and the next one starts
// meanwhile. These are the most such deliveries from one key to one receiver, and from one member.
inline constexpr std::size_t receiver_unconfirmed = 32, member_unconfirmed = 256;
// Replaces commit_period while only one backlog is being written.
inline constexpr auto backlog_commit_period = 4ms;
inline constexpr std::size_t receiver_in_flight = 8;  // most deliveries from one member to one key
// Most concurrent deliveries to any one other member, and to all other members together.
inline constexpr std::size_t member_in_flight = 128, members_in_flight = 256;
// Most deliveries that one member has begun and not finished. This stays below the default of forward.in_flight.
inline constexpr std::size_t deliveries_in_flight = 960;
// Most keys that wait in memory to send a message. The others are left in the store until there is room.
inline constexpr std::size_t deliveries_waiting = 100'000;
inline constexpr auto message_every_min = 100ms;
// A schedule or retry is planned again if the clock is set back by more than its wait, within these bounds.
inline constexpr auto clock_step_min = 5s;
inline constexpr auto clock_step_max = 3h;
inline constexpr int clock_repairs = 1000;           // most such messages that one query of a shard returns
inline constexpr auto message_pause_max = 4min;      // cap of the retry backoff, before jitter
inline constexpr auto message_retry_time = 24h;      // a message is dead-lettered after failing this long
inline constexpr auto message_rollout_time = 15min;  // the same if the app has no handler for the message
// A key with this many dead letters gets no more from its schedules, which would otherwise fill the store by themselves.
inline constexpr std::int64_t schedule_dead_letters = 1000;
// A message is dead-lettered once the app has crashed during this many isolated retries.
inline constexpr int message_crashes = 3;
inline constexpr auto isolated_retry_time = 2s;      // a message's first isolated retry runs alone this long
inline constexpr auto isolated_retry_pause = 500ms;  // delay after an app crash before any isolated retry
// Most ids, and most dead letters, that one call can cancel or retry.
inline constexpr std::size_t chosen_messages = 100;
inline constexpr std::size_t paused_paths = 100;  // most paused paths and queues together
inline constexpr int counted_outboxes = 200'000;  // most keys per shard whose due messages are counted
// With this many due, failing and dead messages, one member counts them for all. The others use its counts this long.
inline constexpr std::int64_t shared_counts_from = 1000;
inline constexpr auto shared_counts_time = 1min;
inline constexpr auto message_late = 5min;       // a message that is overdue this long causes a warning
inline constexpr auto members_ask_time = 1s;     // time for members to list their deliveries or pause a path
inline constexpr std::size_t jobs_at_once = 64;  // most deliveries that a member lets its app handle at once
// Further slots of each limit on deliveries, which only go to queues that have no slot.
inline constexpr std::size_t queue_reserve = 8;
inline constexpr std::size_t jobs_waiting = 2048;  // most deliveries that wait at their receiver for a slot
// A delivery without a response for this long counts as slow, and no longer counts against jobs_at_once.
inline constexpr auto job_slow_time = 5s;
inline constexpr auto job_queued_time = 1s;    // a delivery that took this long may have queued in the app
inline constexpr std::size_t slow_jobs = 448;  // most deliveries that count as slow
inline constexpr auto alarm_poll = 1s;         // interval at which the store is polled for alarms
inline constexpr auto alarm_ahead = 2s;        // a poll fetches alarms due within this time
inline constexpr std::size_t failing_timers = 100'000;  // most keys that wait in memory to retry a failure
// A sweep (a scan of overdue alarms in the store) pauses while this many timers have yet to fire.
inline constexpr std::size_t alarms_untried = 20'000;
inline constexpr auto backlog_sweep_pause = 10s;  // time between sweeps while messages wait for their turn

}  // namespace ringside::limits
