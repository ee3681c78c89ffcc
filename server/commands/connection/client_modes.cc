#include <algorithm>
#include <string>
#include <vector>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/commands/handlers.h"

// Implements CLIENT NO-EVICT, NO-TOUCH, UNBLOCK, PAUSE and UNPAUSE.

namespace kindred::commands {

void run_client_noevict(Call& call) {
  const bool is_on = is_word(call.arg(2), "on");
  if (!is_on && !is_word(call.arg(2), "off")) {
    return call.error(error_text::kSyntax);
  }
  call.session().info().evictable = !is_on;
  call.reply().ok();
}

void run_client_notouch(Call& call) {
  if (is_word(call.arg(2), "on") || is_word(call.arg(2), "off")) {
    call.session().info().no_touch = is_word(call.arg(2), "on");
    call.reply().ok();
  } else {
    call.error(error_text::kSyntax);
  }
}

void run_client_unblock(Call& call) {
  const bool has_reason = call.arg_count() == 4;
  if (call.arg_count() > 4) {
    return call.error(arity_error(call.spec()));
  }
  if (has_reason && !is_word(call.arg(3), "timeout") && !is_word(call.arg(3), "error")) {
    return call.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  const bool sends_error = has_reason && is_word(call.arg(3), "error");
  if (const auto id = integer_argument(call, 2); id) {
    const session::WaitEnd end =
        sends_error ? session::WaitEnd::kUnblocked : session::WaitEnd::kTimeout;
    const auto unblock = [client = static_cast<uint64_t>(*id), end](session::SessionHub& hub) {
      return std::string(hub.unblock_client(client, end) ? "1" : "");
    };
    // The blocked client may belong to any worker thread.
    query_workers(call, unblock, [](Call& later, std::vector<std::string>& workers) {
      later.reply().integer(std::count(workers.begin(), workers.end(), "1"));
    });
  }
}

void run_client_pause(Call& call) {
  if (call.arg_count() > 4) {
    return call.error(subcommand_arity_error(*find_command("client"), call.arg(1)));
  }
  const bool only_writes = call.arg_count() == 4 && is_word(call.arg(3), "write");
  if (call.arg_count() == 4 && !only_writes && !is_word(call.arg(3), "all")) {
    return call.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
  }
  const auto timeout_ms = resp::parse_int64(call.arg(2));
  const auto now_ms = static_cast<int64_t>(call.service().mono_us() / 1000);
  if (!timeout_ms) {
    return call.error(error_text::kTimeoutNotAnInteger);
  }
  if (*timeout_ms < 0) {
    return call.error(error_text::kTimeoutNegative);
  }
  if (*timeout_ms > INT64_MAX - now_ms) {
    return call.error("ERR timeout is out of range");
  }
  const auto for_ms = static_cast<uint64_t>(*timeout_ms);
  update_workers(
      call, [for_ms, only_writes](session::SessionHub& hub) { hub.pause(for_ms, only_writes); });
}

void run_client_unpause(Call& call) {
  update_workers(call, [](session::SessionHub& hub) { hub.end_pause(); });
}

}  // namespace kindred::commands
