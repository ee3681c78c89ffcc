// Commands on the busy scripts of all nodes: SCRIPT KILL, FUNCTION KILL and FUNCTION STATS.
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/common/node_requests.h"
#include "server/commands/handlers.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/hub.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

void kill_busy_scripts(Call& call, bool of_functions) {
  const auto request = [of_functions](session::NodeService& service, ClientToken token) {
    service.poll(token, {.kind = notifications::PollQuery::Kind::kKillScripts,
                         .number = of_functions ? 1U : 0U});
  };
  request_strings(call, request, [of_functions](Call& later, std::vector<std::string>& packed) {
    const notifications::Tally tally = notifications::unpack_tally(packed);
    if (tally.contains(notifications::kill_result::kKilled)) {
      later.reply().ok();
    } else if (tally.contains(notifications::kill_result::kOtherKind)) {
      later.error(session::busy_error(!of_functions));
    } else {
      later.error("NOTBUSY No scripts in execution right now.");
    }
  });
}

/// Implements FUNCTION STATS, which reports the longest-running function in the cluster.
class FunctionStats final : public session::Task {
 public:
  void start(Call& call) override {
    table_ = call.hub().scripts().catalog().table();
    call.call_service([](session::NodeService& service, ClientToken token) {
      service.poll(token, {.kind = notifications::PollQuery::Kind::kBusyFunctions});
    });
  }

  void keys_done(Call& call, std::vector<std::string>& packed) override {
    uint64_t longest_ms = 0;
    std::string_view described;
    const notifications::Tally tally = notifications::unpack_tally(packed);
    for (const auto& [description, ms] : tally) {
      if (ms >= longest_ms) {
        longest_ms = ms;
        described = description;
      }
    }
    resp::ReplyWriter& reply = call.reply();
    reply.map(2);
    reply.bulk("running_script");
    if (described.empty()) {
      reply.null();
    } else {
      reply.map(3);
      reply.raw(described);
      session::write_number_field(reply, "duration_ms", longest_ms);
    }
    reply.bulk("engines");
    reply.map(1);
    reply.bulk("LUA");
    reply.map(2);
    session::write_number_field(reply, "libraries_count", table_->libraries.size());
    session::write_number_field(reply, "functions_count", table_->functions.size());
  }

 private:
  std::shared_ptr<const catalog::LibraryTable> table_;  // The libraries when the command started.
};

}  // namespace

void run_script_kill(Call& call) {
  kill_busy_scripts(call, /*of_functions=*/false);
}

void run_function_kill(Call& call) {
  kill_busy_scripts(call, /*of_functions=*/true);
}

void run_function_stats(Call& call) {
  call.start(std::make_unique<FunctionStats>());
}

}  // namespace kindred::commands
