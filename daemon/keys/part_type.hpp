// The interface through which a feature takes part in commits (decisions/0123). Pure.
//
// A commit copies the key's parts into a Draft, and lets each feature apply its operations to it. If they all
// agree, the draft becomes the key's row. An open turn uses the same function to see its own operations before
// they are committed, so the two can't disagree.
//
// A *part* is the data that one feature keeps in a key's row. An *operation* is one change to a part. A
// *turn* is the time during which the app handles a request for the key, and it is *open* until that request
// commits.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "daemon/keys/activity.hpp"

namespace ringside::keys {

// What only a real commit can see or do, as opposed to the preview in an open turn.
struct Commit {
  const Key& key;  // still has the row from before the commit
  const Change& change;
  const TurnQueue::Running& request;
  Rng& rng;

  // As in Row. The feature that delivers alarms may update these. Change::alarm is applied afterwards.
  WallTime alarm;
  ValuePtr alarm_trace;
  // What a retry of the API call needs in order to rebuild its response (calls.hpp).
  CallResult call_result{};
  std::vector<ActionPtr> actions{};  // run once the commit is stored
};

// The proposed new parts of a key, while the features apply their operations.
struct Draft {
  const Operations& operations;
  const Parts& before;
  // The result so far. It starts out as `before`, or empty if the change erases the key. Features apply their
  // operations in the order of their registration, so each one sees the results of those that it depends on.
  Parts parts;
  WallTime now;
  Version version{};         // the row version that will contain `parts`; 0 in a preview
  Commit* commit = nullptr;  // null in a preview
  // Whether the row has to be written. It can only stay false if the change has nothing but one feature's
  // operations, and that feature doesn't call set().
  bool writes = false;

  template <class T>
  void set(const boost::intrusive_ptr<const T>& part) {
    parts.set(part);
    writes = true;
  }
};

// How much of one feature's operations an open turn has collected. The feature chooses what to count.
struct TurnUsage {
  std::size_t count = 0, bytes = 0;
};

// One object serves all keys of a member, so its functions are called on several threads at once.
class PartType {
 public:
  // `own_part` is the type_tag of the feature's Part.
  explicit PartType(TypeTag own_part) : part(own_part) {}
  virtual ~PartType() = default;

  const TypeTag part;  // identifies the feature's Part class

  // Whether an open turn keeps seeing the part as it was when the turn began. By default it also sees the changes
  // that are made outside of turns.
  [[nodiscard]] virtual bool is_fixed_for_turn() const { return false; }

  // Applies this feature's operations, if the draft has any. It is also called for other changes to a key that
  // has parts. Returns false if an operation no longer applies because the key has changed since it was made.
  // The whole change is then refused, so this function must not affect anything but the draft.
  [[nodiscard]] virtual bool apply(Draft&) const = 0;

  // Adds the cost of these operations to `used`. If that exceeds what one turn may hold in memory, returns the
  // limit as words that complete "one turn can ...". Otherwise returns an empty string.
  [[nodiscard]] virtual std::string add_usage(TurnUsage& used, const Operations&) const = 0;

  // The next two functions are called while the key's shard is locked.
  virtual void on_written(Table&, Key&, Now) {}    // this member has stored the key's row
  virtual void on_take_over(Table&, Key&, Now) {}  // the key's former owner has released it
};

using PartTypes = std::span<PartType* const>;

}  // namespace ringside::keys
