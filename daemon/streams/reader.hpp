// Serves a client's read of a stream, at the member that has the client's connection (decisions/0095).
//
// A reader fetches pages (ranges of the stream's bytes) from the key's owner, each with a separate request
// that is routed like any other. A failed fetch is retried, so the client notices neither a move of the key
// nor the death of its owner. Readers that wait at the same offset share one request and its page.
#pragma once

#include <boost/intrusive/list.hpp>
#include <map>

#include "daemon/streams/wire.hpp"
#include "daemon/worker/exchange/exchange_handle.hpp"

namespace ringside::streams {

struct SharedPage : StreamPage {
  std::string event{}, frames{};  // cached results of data_event() and data_frames()
};

class StreamReader final : public worker::Takeover {
 public:
  // The Downstream is not called before the constructor has returned.
  StreamReader(worker::Context&, worker::Downstream&, StreamRead);
  ~StreamReader() override { cancel(); }

  // --- from the connection
  void drained() override;  // the connection can take more output
  void client_left() override { cancel(); }
  // Called when this node aborts requests in flight.
  void cut(worker::Cut what) override {
    if (what == worker::Cut::all) abort();
  }

  // While paused, no page is sent. After unpausing, call drained() to resume.
  void set_paused(bool is_paused) { is_paused_ = is_paused; }
  // Makes an event reader end after the data that has been stored so far. Returns false if it has already
  // ended.
  [[nodiscard]] bool end_at_tail();
  [[nodiscard]] bool was_too_slow() const { return was_too_slow_; }  // the reason for an abort
  // Whether the response lasts for as long as the client stays.
  [[nodiscard]] bool is_long_lived() const override {
    return read_.mode == Mode::long_poll || read_.mode == Mode::events;
  }

 private:
  friend class PageFetch;
  friend class StreamReaders;
  using Mode = StreamRead::Mode;
  using Frames = StreamRead::Frames;
  using Hook = boost::intrusive::list_member_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
  template <Hook StreamReader::* hook>
  using List = boost::intrusive::list<StreamReader, boost::intrusive::member_hook<StreamReader, Hook, hook>,
                                      boost::intrusive::constant_time_size<false>>;

  void on_page(std::shared_ptr<SharedPage>);
  [[nodiscard]] std::string_view encode_page(bool is_first);
  void on_error(api::Response, bool is_final);
  void on_timer();
  void begin_response();
  void fetch_next();
  void send_to_client(std::string_view);
  // These three end the read: with a complete response, with an aborted one, or without telling the client.
  void finish();
  void abort(bool is_slow = false);
  void cancel();

  worker::Context& context_;
  worker::Downstream& client_;
  StreamRead read_;
  // The page being sent, or the empty page that a long poll returns if no data arrives.
  std::shared_ptr<SharedPage> page_;
  std::string encoded_page_;  // body_part() of page_
  std::string_view unsent_;   // the unsent rest of encoded_page_, or of the page's event
  // Where a response without events ends; nullopt until the response headers are sent.
  std::optional<std::int64_t> response_end_;
  std::size_t bytes_sent_ = 0,
              bytes_taken_ = 0;  // body bytes; the client had read `bytes_taken_` at `progressed_at_`
  // The progress of end_at_tail(). The tail is the stream length that the owner reports when asked.
  enum class TailSearch : std::uint8_t { not_needed, wanted, asked };
  bool was_too_slow_ = false;
  TailSearch tail_search_ = TailSearch::not_needed;
  std::optional<std::int64_t> tail_position_;
  bool is_paused_ = false;
  bool was_missing_ = false;  // the stream did not exist at the last page
  Instant progressed_at_ = Clock::now();
  net::Timer timer_;
  Hook worker_hook_, fetch_hook_;
};

// The request for one page. It is retried until it yields a page or has no readers left.
class PageFetch final : worker::Downstream {
 public:
  using FetchMap = std::multimap<std::string, PageFetch>;  // keyed by target, or by "" for first pages

  PageFetch(worker::Context&, const StreamReader&, std::string target);

 private:
  friend class StreamReaders;

  void send_request();  // sends the request
  void on_timer();
  // These four receive the owner's response.
  void send_reply(const http::ResponseHead&, bool end) override;
  void send_reply_body(std::string_view data) override { response_.body += data; }
  void send_reply_end(const http::Trailers&) override { timer_.after({}); }
  void abort_reply() override;

  worker::Context& context_;
  const std::string key_, target_;
  const bool is_head_;
  bool is_waiting_to_send_ = false;
  FetchMap::iterator map_entry_;  // this fetch's entry in StreamReaders::fetches_
  StreamReader::List<&StreamReader::fetch_hook_> readers_;
  struct Outcome {
    std::shared_ptr<SharedPage> page;
    const api::CodeRow* error;  // null: the owner has sent a page, or 204
    std::string body;
  } response_{};
  Instant sent_at_{};
  Duration backoff_{};
  net::Timer timer_;  // also defers the result, because the exchange is still ending its response
  worker::ExchangeHandle exchange_;
};

// The readers of one worker.
class StreamReaders {
 public:
  void drain();  // call when this node leaves; ends each live read where its client can resume

 private:
  friend class StreamReader;
  friend class PageFetch;

  // A first page never joins a request that is already in flight, which could miss an append that the client
  // knows about.
  void fetch(StreamReader&, std::string_view offset, bool is_first);
  void enforce_memory_limit();

  Instant memory_checked_at_{};
  StreamReader::List<&StreamReader::worker_hook_> readers_;
  PageFetch::FetchMap fetches_;
};

}  // namespace ringside::streams
