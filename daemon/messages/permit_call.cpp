#include "daemon/messages/permit_call.hpp"

#include "daemon/messages/worker.hpp"

namespace ringside::messages {

void PermitCall::start(const worker::IncomingRequest&, bool end) {
  if (end) send_end({});
}

void PermitCall::send_end(const http::Trailers&) {
  auto batch = request_body().replayable() ? parse_permit_batch(request_body().kept()) : std::nullopt;
  if (!batch) return refuse({api::Code::bad_request, "the body is not a batch of permits"});
  node_of(context_).receive_permits(std::move(*batch));
  reply_text(204);
}

}  // namespace ringside::messages
