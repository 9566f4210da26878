// Admin commands for this node: its labels and weight, its app, and faults for tests. None of this is
// persisted: after a restart the configuration applies again.
#include <utility>

#include "daemon/api/answers.hpp"
#include "daemon/base/limits.hpp"
#include "daemon/control/control_plane_state.hpp"
#include "daemon/obs/log.hpp"

namespace ringside::control {

using obs::Level;

api::Response ControlPlane::State::change_self(const api::SelfPatch& patch) {
  if (drain.leaving()) return api::render({.code = api::Code::conflict, .detail = "this node is leaving"});
  publish();
  auto wanted = api::patched(*view, words, patch);
  if (!wanted) return std::move(wanted).error();
  if (*wanted != words) {
    words = std::move(*wanted);
    std::string labels;
    for (const auto& [key, value] : words.labels) labels += (labels.empty() ? "" : ",") + key + "=" + value;
    obs::log(Level::info, "self_changed", {{"labels", labels}, {"weight", words.weight}});
    step([&](swim::Node& core, Now time, swim::Outbox& out) {
      core.set_words(time, words.labels, words.weight, out);
    });
    publish();
  }
  return api::self_answer({*view, all_metrics, now().wall});
}

api::Response ControlPlane::State::register_app(const api::AppEntry& entry) {
  if (drain.leaving()) return api::render({.code = api::Code::conflict, .detail = "this node is leaving"});
  auto wanted = settings.read_app(entry);
  if (!wanted) return api::bad_app_answer(std::move(wanted).error());
  const bool is_new = app->settings().address.empty();
  obs::log(Level::info, "app_registered", {{"id", entry.id}, {"app", wanted->address}});
  move_app(entry.id, std::move(*wanted));
  return api::app_answer({*view, all_metrics, now().wall}, is_new ? 201 : 200);
}

api::Response ControlPlane::State::unregister_app() {
  if (app->settings().address.empty()) return api::no_content();
  obs::log(Level::info, "app_unregistered",
           {{"app", app->settings().address}, {"meaning", "its keys go to other members"}});
  config::AppSettings none;
  none.address.clear();
  move_app("", std::move(none));
  return api::no_content();
}

void ControlPlane::State::move_app(std::string id, config::AppSettings to) {
  view_maker.set_app_id(std::move(id));
  if (to != app->settings()) app->move(std::move(to));
  publish();
}

api::Response ControlPlane::State::set_fault(const std::string& peer, const std::optional<Fault>& fault) {
  Faults changed = faults ? *faults : Faults{};
  const bool all = peer == "*";
  if (!fault) {
    changed.by_address.erase(peer);
    if (all) changed = {};
  } else if (all) {
    changed.others = *fault;
  } else {
    changed.by_address[peer] = *fault;
  }
  if (changed.by_address.size() > limits::faults)
    return api::render({.code = api::Code::conflict,
                        .detail = "at most " + std::to_string(limits::faults) +
                                  " faults at once; * stands for all members"});
  faults = changed.empty() ? nullptr : std::make_shared<const Faults>(std::move(changed));
  const Fault shown = fault.value_or(Fault{});
  obs::log(Level::warn, fault ? "fault_made" : "fault_mended",
           {{"peer", peer}, {"drop", shown.drop}, {"delay_ms", shown.delay.count()}});
  view_maker.set_faults(faults);
  peers->set_faults(faults);
  publish();
  return api::faults_answer(faults);
}

}  // namespace ringside::control
