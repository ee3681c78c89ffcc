#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/handlers.h"
#include "server/commands/options.h"

// Implements CLIENT NO-EVICT, NO-TOUCH and UNBLOCK.

namespace kindred {

namespace {

/// Implements CLIENT UNBLOCK. The target client may belong to any worker.
class UnblockClient final : public Task {
 public:
  UnblockClient(uint64_t id, WaitEnd end) : id_(id), end_(end) {}

  void start(Call& call) override {
    call.call_service([this](NodeService& service, ClientToken token) {
      service.visit_hubs(token, [id = id_, end = end_](SessionHub& hub) {
        return std::string(hub.unblock_client(id, end) ? "1" : "");
      });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    call.reply().integer(std::count(workers.begin(), workers.end(), "1"));
  }

 private:
  uint64_t id_;
  WaitEnd end_;
};

}  // namespace

void run_client_noevict(Call& call) {
  const bool is_on = is_word(call.arg(2), "on");
  if (!is_on && !is_word(call.arg(2), "off")) {
    call.error(error_text::kSyntax);
    return;
  }
  call.session().set_evictable(!is_on);
  call.reply().ok();
}

/// Kindred does not record access times, so this setting has no effect.
void run_client_notouch(Call& call) {
  if (is_word(call.arg(2), "on") || is_word(call.arg(2), "off")) {
    call.reply().ok();
  } else {
    call.error(error_text::kSyntax);
  }
}

void run_client_unblock(Call& call) {
  const bool has_reason = call.arg_count() == 4;
  if (call.arg_count() > 4) {
    call.error(arity_error(call.spec()));
    return;
  }
  if (has_reason && !is_word(call.arg(3), "timeout") && !is_word(call.arg(3), "error")) {
    call.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
    return;
  }
  const bool tells_error = has_reason && is_word(call.arg(3), "error");
  if (const auto id = integer_argument(call, 2); id) {
    call.start(std::make_unique<UnblockClient>(
        static_cast<uint64_t>(*id), tells_error ? WaitEnd::kUnblocked : WaitEnd::kTimeout));
  }
}

}  // namespace kindred
