// The interfaces through which a feature plugs into the daemon (decisions/0123). daemon/app/features.cpp
// lists the features, and CONTRIBUTING.md explains how to add one.
//
//   Feature        what the feature declares: its tables, endpoints and effects. A constant
//   FeatureNode    its state in one member, shared by all threads
//   FeatureWorker  its state in one worker thread. Only needed for stages, timers and connections
//
// An endpoint is an API call that ringside serves from the store. A stage is request middleware. Effects are
// the side effects that the app lists in its Ringside-Effects response header. They are committed with the
// request's turn (its exclusive right to handle the key).
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "daemon/api/effects.hpp"
#include "daemon/api/view.hpp"
#include "daemon/base/assert.hpp"
#include "daemon/base/type_tag.hpp"
#include "daemon/obs/catalog.hpp"
#include "daemon/obs/turn_details.hpp"
#include "daemon/worker/request/fields.hpp"
#include "daemon/worker/request/route.hpp"

namespace ringside::cli {
struct Extension;
}

namespace ringside::keys {
class KeyService;
class Operations;
class PartType;
struct Change;
}  // namespace ringside::keys

namespace ringside::store {
class PartTables;
}

namespace ringside::worker {

class ClientRequest;
class FeatureNode;
class FeatureStages;
class FeatureWorker;
class TurnEffects;
struct Context;
struct NodeSetup;
struct Response;
enum class Cut : std::uint8_t;

// One kind of effect: its syntax, and the function that applies it.
struct EffectType : api::EffectSyntax {
  // Adds the effect to the open turn, and calls TurnEffects::finish() now or later.
  void (*apply)(TurnEffects&, api::Effect&);
};

// Describes a feature's own operations among those that a turn has committed, for the key's recent turns.
using ListEffects = void (*)(const keys::Operations&, obs::TurnLinks& out);

struct Feature {
  const store::PartTables& tables;                    // the feature's tables in the store
  std::unique_ptr<FeatureNode> (*start)(NodeSetup&);  // creates the feature's state in this member
  std::span<const Endpoint> endpoints{};
  std::string_view usage{};  // the lines that describe the endpoints on the API's front page
  std::span<const EffectType> effects{};
  ListEffects list_effects = nullptr;
  std::span<const ResponseField> response_fields{};
  // Continues the sentence that tells the app's developer which Ringside-* headers a response can set.
  std::string_view response_fields_hint{};
  const cli::Extension* command_line = nullptr;
};

// Owns one object of each of several types, and finds them by type. It destroys them in reverse order, so
// each may refer to those that were added before it.
template <class Base>
class ByType {
 public:
  ByType() = default;
  ByType(const ByType&) = delete;
  ByType& operator=(const ByType&) = delete;
  ~ByType() {
    while (!objects_.empty()) objects_.pop_back();
  }

  void add(std::unique_ptr<Base> object) { objects_.push_back(std::move(object)); }
  // There must be an object of this type.
  template <class T>
  [[nodiscard]] T& get() const {
    auto each = objects_.begin();
    while (each != objects_.end() && (*each)->type != type_tag<T>) ++each;
    RINGSIDE_ASSERT(each != objects_.end());
    return static_cast<T&>(**each);
  }
  [[nodiscard]] auto begin() const { return objects_.begin(); }
  [[nodiscard]] auto end() const { return objects_.end(); }

 private:
  std::vector<std::unique_ptr<Base>> objects_;
};

// What a feature gets for creating its FeatureNode.
struct NodeSetup {
  const config::Config& config;
  obs::Metrics& metrics;
  keys::KeyService& key_service;
  const ByType<FeatureNode>& earlier_features;  // the features that are listed before this one
};

// What a feature gets for creating its FeatureWorker.
struct WorkerSetup {
  Context& context;
  std::size_t index;
  std::function<void()> on_idle;  // call when FeatureWorker::is_idle() may have become true
};

class FeatureNode {
 public:
  // `own_type` is the type_tag of the derived class.
  explicit FeatureNode(TypeTag own_type) : type(own_type) {}
  virtual ~FeatureNode() = default;

  // Defines the data that this feature keeps for each key, and how operations change it.
  [[nodiscard]] virtual keys::PartType& part_type() = 0;
  // Called for each worker before its thread starts. Null: the feature has no state in that worker.
  [[nodiscard]] virtual std::unique_ptr<FeatureWorker> make_worker(WorkerSetup) { return nullptr; }
  // Whether a member that has drained must still wait before it exits. Called on the control thread.
  [[nodiscard]] virtual bool delays_exit() const { return false; }

  const TypeTag type;
};

// How a worker's new view (its snapshot of the members and the hash ring) differs from the one before.
struct ViewChange {
  const api::View& before;
  bool has_new_ring;   // or a new phase
  bool keys_may_move;  // the member that serves a key may be a different one now
};

// Context::features->get<T>() finds a worker's instance.
class FeatureWorker {
 public:
  // `own_type` is the type_tag of the derived class.
  explicit FeatureWorker(TypeTag own_type) : type(own_type) {}
  virtual ~FeatureWorker() = default;

  // --- requests

  // Called when a client's request has matched a route of listen.ingress. Returns true if the feature has
  // handled it, by calling the ClientRequest's refuse(), turn_away() or postpone(). `end` means that it has no
  // body.
  [[nodiscard]] virtual bool intercept(ClientRequest&, const http::RequestHead&, const Route&, const Client&,
                                       bool /*end*/) {
    return false;
  }
  // Called before any stage sees a request, if it is a call to an Endpoint or the member runs requests in
  // turns.
  virtual void choose_stages(FeatureStages&) {}
  // Called just before a turn's change is committed, if it has any operations.
  virtual void before_commit(const IncomingRequest&, keys::Change&) {}
  // Called on the member that the client is connected to, after all stages, if the response has any feature's
  // ResponseField. Returns true if the feature has ended the exchange.
  [[nodiscard]] virtual bool take_response(HttpExchange&, Response&) { return false; }

  // --- the worker

  virtual void start() {}  // the worker has its first view, and its thread is about to start
  virtual void on_view(const ViewChange&) {}
  virtual void drain() {}  // the member is about to exit, so start nothing new
  // Aborts the feature's requests that the Cut selects, for example when a drain times out.
  virtual void cut(Cut) {}
  [[nodiscard]] virtual bool is_idle() const { return true; }  // a drain waits for this

  const TypeTag type;
};

// What all features declare, merged for lookups. Immutable once the workers run.
struct Declarations {
  void add(const Feature&);

  std::vector<const store::PartTables*> tables;
  Endpoints endpoints;
  std::string usage;
  std::vector<const api::EffectSyntax*> effects;  // each is an EffectType
  std::vector<ListEffects> list_effects;
  std::vector<const ResponseField*> response_fields;
  std::string response_fields_hint;
};

}  // namespace ringside::worker
