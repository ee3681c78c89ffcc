// Commands on the busy scripts of all nodes: SCRIPT KILL, FUNCTION KILL and FUNCTION STATS.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/commands/handlers.h"
#include "server/lua/library_store.h"
#include "server/session/hub.h"
#include "server/session/task.h"

namespace kindred {

namespace {

class Kill final : public Task {
 public:
  explicit Kill(bool of_functions) : of_functions_(of_functions) {}

  void start(Call& call) override {
    call.call_service([this](NodeService& service, ClientToken token) {
      service.poll(token,
                   {.kind = PollQuery::Kind::kKillScripts, .number = of_functions_ ? 1U : 0U});
    });
  }

  void keys_done(Call& call, std::vector<std::string>& packed) override {
    const Tally tally = unpack_tally(packed);
    if (tally.contains(kill_result::kKilled)) {
      call.reply().ok();
    } else if (tally.contains(kill_result::kUnkillable)) {
      call.error(
          "UNKILLABLE Sorry the script already executed write commands against the dataset. You "
          "can either wait the script termination or kill the server in a hard way using the "
          "SHUTDOWN NOSAVE command.");
    } else if (tally.contains(kill_result::kOtherKind)) {
      call.error(busy_error(!of_functions_));
    } else {
      call.error("NOTBUSY No scripts in execution right now.");
    }
  }

 private:
  bool of_functions_;
};

/// Implements FUNCTION STATS, which reports the longest-running function in the cluster.
class FunctionStats final : public Task {
 public:
  void start(Call& call) override {
    table_ = call.hub().scripts().libraries().table();
    call.call_service([](NodeService& service, ClientToken token) {
      service.poll(token, {.kind = PollQuery::Kind::kBusyFunctions});
    });
  }

  void keys_done(Call& call, std::vector<std::string>& packed) override {
    uint64_t longest_ms = 0;
    std::string_view described;
    const Tally tally = unpack_tally(packed);
    for (const auto& [description, ms] : tally) {
      if (ms >= longest_ms) {
        longest_ms = ms;
        described = description;
      }
    }
    ReplyWriter& reply = call.reply();
    reply.map(2);
    reply.bulk("running_script");
    if (described.empty()) {
      reply.null();
    } else {
      reply.map(3);
      reply.raw(described);
      reply.bulk("duration_ms");
      reply.integer(static_cast<int64_t>(longest_ms));
    }
    reply.bulk("engines");
    reply.map(1);
    reply.bulk("LUA");
    reply.map(2);
    reply.bulk("libraries_count");
    reply.integer(static_cast<int64_t>(table_->libraries.size()));
    reply.bulk("functions_count");
    reply.integer(static_cast<int64_t>(table_->functions.size()));
  }

 private:
  std::shared_ptr<const LibraryTable> table_;  // The libraries when the command started.
};

}  // namespace

void run_script_kill(Call& call) {
  call.start(std::make_unique<Kill>(false));
}

void run_function_kill(Call& call) {
  call.start(std::make_unique<Kill>(true));
}

void run_function_stats(Call& call) {
  call.start(std::make_unique<FunctionStats>());
}

}  // namespace kindred
