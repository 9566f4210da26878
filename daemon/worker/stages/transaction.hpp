// Opens the transaction of a turn, and gives the app the ticket by which its calls join it (keys/transaction.hpp).
// It also keeps a message from the app if it has had its effect, or was cancelled (decisions/0093).
#pragma once

#include "daemon/base/hex.hpp"
#include "daemon/worker/stages/commit.hpp"

namespace ringside::worker {

class TransactionStage final : public Stage {
 public:
  TransactionStage(HttpExchange& exchange, GateStage& gate, CommitStage& commit)
      : Stage(exchange), gate_(gate), commit_(commit) {}

  Next on_app() override {
    const GateStage::Turn& turn = gate_.turn;
    if (!turn.message) return Next::go;
    if (request_.ends_message && !turn.seen->has_message(turn.message))
      return answer({api::Code::state_differs, "the message has been cancelled or replaced"});
    if (!turn.seen->response) return Next::go;
    http::ResponseHead head;
    head.status = 204;
    context_.metrics.replays.add();
    commit_.replay({OwnedReply(head)});
    return Next::stop;
  }

  void on_send(UpstreamHead& head) override {
    const GateStage::Turn& turn = gate_.turn;
    // Each attempt has its own ticket, or the calls of a handler that has lost its connection would count twice.
    if (gate_.transaction.is_active()) gate_.renew_ticket();
    if (turn.seen && turn.has_state_fields)
      gate_.transaction.open(turn.ticket, request_.key, *turn.seen, static_cast<bool>(turn.message));
    if (request_.metadata.held)
      gate_.transaction.confirm();  // it has no turn, so its calls are stored on their own
    chain_ = request_.metadata.callers;
    if (!chain_.empty()) chain_ += ' ';
    // A chain's shared ticket is among the callers already, and no ledger knows it.
    append_hex(chain_, turn.chain_ticket != 0 ? gate_.transaction.new_ticket() : turn.ticket, 16);
    head.add("Ringside-Call-Chain", chain_);
  }

  Next on_response(Response& response) override {
    if (gate_.turn.message && (response.end || response.head.framing.kind == http::BodyKind::length))
      exchange_.downstream().app_is_done();
    return Next::go;
  }

 private:
  GateStage& gate_;
  CommitStage& commit_;
  std::string chain_;  // the value of Ringside-Call-Chain
};

}  // namespace ringside::worker
