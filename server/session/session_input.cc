// Passes client input to the parser, or buffers it while the session is stalled.
#include <algorithm>
#include <string>

#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred {

namespace {
/// A session yields to other clients after this many requests.
constexpr size_t kRequestsPerYield = 1024;
}  // namespace

void Session::commit(size_t size) {
  ++hub_.stats().reads;
  hub_.stats().bytes_received += size;
  if (!reads_ahead()) {
    parser_.commit(size);
    return;
  }
  waiting_input_.commit(size);
  const size_t limit = hub_.settings().request_limits.query_buffer_limit;
  if (waiting_input_.size() > limit) {
    kill(described() + ": " + std::to_string(waiting_input_.size()) +
         " bytes of commands are waiting to run; client-query-buffer-limit is " +
         std::to_string(limit));
  }
}

void Session::parse_ahead(std::vector<KeyRef>* keys) {
  const bool is_idle =
      !stalled_ && slots_.empty() && batch_next_ == batch_.size() && !transaction_.running();
  if (is_idle && !closing_ && !killed_ && !is_login_delayed_ &&
      requests_since_yield_ < kRequestsPerYield && config_changes_ == hub_.config_changes()) {
    static_cast<void>(parse_requests());  // A parse error recurs in process(), which reports it.
    list_keys(keys);
  }
}

void Session::list_keys(std::vector<KeyRef>* keys) const {
  for (const ParsedRequest& parsed : batch_) {
    if (parsed.has_key) {
      keys->push_back(parsed.key);
    }
  }
}

void Session::end_input() {
  input_ended_ = true;
  notify_waiter([](Waiter& waiter, Call& call) { waiter.end_wait(call, WaitEnd::kGone); });
  process();
}

[[gnu::noinline]] void Session::refuse_protocol(ParseStatus status) {
  ++hub_.stats().protocol_errors;
  std::string reason(parser_.error_text());
  if (status == ParseStatus::kError) {
    reject(nullptr, reason);
  }
  // The client receives Redis's exact error text. Only the log names the limit that was exceeded.
  if (const int64_t length = parser_.refused_bulk_length(); length != 0) {
    reason += ": an argument of " + std::to_string(length) + " bytes; proto-max-bulk-len is " +
              std::to_string(hub_.settings().value_bytes_max());
  }
  start_close(described() + ": " + reason);
}

/// If the session has handled kRequestsPerYield requests and has more to do, pauses it until the
/// next event loop iteration so that other clients can run, and returns true.
bool Session::yield_if_over_budget() {
  const bool has_more = buffered_input_bytes() > 0 || transaction_.running();
  if (requests_since_yield_ < kRequestsPerYield || !has_more) {
    return false;
  }
  requests_since_yield_ = 0;
  yields_ = true;
  hub_.note_yields(*this);
  return true;
}

/// Moves the next block of buffered input to the parser. Returns false if there is none.
bool Session::take_waiting_input() {
  if (closing_ || waiting_input_.empty()) {
    return false;
  }
  const std::string_view next = waiting_input_.front();
  const std::span<char> room = parser_.writable(next.size());
  const size_t size = std::min(room.size(), next.size());
  std::copy_n(next.data(), size, room.data());
  parser_.commit(size);
  waiting_input_.consume(size);
  // Count each block of input as a request, so that parsing one huge request also yields to other
  // clients.
  ++requests_since_yield_;
  return true;
}

}  // namespace kindred
