// What runs for long at the workers of the node: SCRIPT KILL, FUNCTION KILL and FUNCTION STATS.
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

/// Those of busy-reply-threshold and more.
template <typename Visit>
void for_each_busy(SessionHub& hub, Visit visit) {
  const uint64_t busy_us = uint64_t{hub.settings().busy_script_ms} * 1000;
  const uint64_t now_us = hub.service().mono_us();
  for (RunningScript* script : hub.scripts().running()) {
    if (now_us - script->began_us() >= busy_us) {
      visit(*script, (now_us - script->began_us()) / 1000);
    }
  }
}

class Kill final : public Task {
 public:
  explicit Kill(bool of_functions) : of_functions_(of_functions) {}

  void start(Call& call) override {
    call.ask_service([this](NodeService& service, ClientToken token) {
      service.visit_hubs(token, [of_functions = of_functions_](SessionHub& hub) {
        return kill_at(hub, of_functions);
      });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    const auto has = [&](std::string_view told) {
      return std::find(workers.begin(), workers.end(), told) != workers.end();
    };
    if (has(kKilled)) {
      call.reply().ok();
    } else if (has(kWritten)) {
      call.error(
          "UNKILLABLE Sorry the script already executed write commands against the dataset. You "
          "can either wait the script termination or kill the server in a hard way using the "
          "SHUTDOWN NOSAVE command.");
    } else if (has(kOther)) {
      call.error(busy_error(!of_functions_));
    } else {
      call.error("NOTBUSY No scripts in execution right now.");
    }
  }

 private:
  static constexpr std::string_view kKilled = "killed";
  static constexpr std::string_view kWritten = "written";
  static constexpr std::string_view kOther = "other";  // scripts where functions are meant

  static std::string kill_at(SessionHub& hub, bool of_functions) {
    std::string_view told;
    for_each_busy(hub, [&](RunningScript& script, uint64_t) {
      if (script.is_function() != of_functions) {
        told = told.empty() ? kOther : told;
      } else if (!script.has_written()) {
        script.kill();
        told = kKilled;
      } else if (told != kKilled) {
        told = kWritten;
      }
    });
    return std::string(told);
  }

  bool of_functions_;
};

/// Tells of the function that runs for longest.
class FunctionStats final : public Task {
 public:
  void start(Call& call) override {
    table_ = call.hub().scripts().libraries().table();
    call.ask_service([](NodeService& service, ClientToken token) {
      service.visit_hubs(token, [](SessionHub& hub) { return longest_at(hub); });
    });
  }

  void keys_done(Call& call, std::vector<std::string>& workers) override {
    uint64_t longest_ms = 0;
    std::string_view described;
    for (const std::string_view told : workers) {
      const size_t end = told.find('\n');
      if (end != std::string_view::npos && std::stoull(std::string(told)) > longest_ms) {
        longest_ms = std::stoull(std::string(told));
        described = told.substr(end + 1);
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
  /// For how long it runs, then what a reply says of it; empty where there is none.
  static std::string longest_at(SessionHub& hub) {
    uint64_t longest_ms = 0;
    ReplyWriter described;
    for_each_busy(hub, [&](RunningScript& script, uint64_t ms) {
      if (script.is_function() && ms > longest_ms) {
        longest_ms = ms;
        described.buffer().clear();
        script.describe(described);
      }
    });
    return longest_ms == 0 ? std::string()
                           : std::to_string(longest_ms) + "\n" + std::string(described.view());
  }

  std::shared_ptr<const LibraryTable> table_;  // as the command found it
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
