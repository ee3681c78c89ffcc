#include "server/commands/scripting/library_load.h"

#include <algorithm>
#include <utility>

#include "server/commands/common/node_requests.h"
#include "server/scripting/runtime/runner.h"

namespace kindred::commands {

namespace {

using Pause = scripting::ScriptRunner::Pause;

/// FUNCTION LOAD fails if a library's code runs for this many time slices of one millisecond. That
/// is ample, because the code only has to register its functions.
constexpr int kLoadTimeSlicesMax = 500;

}  // namespace

bool reject_without_majority(Call& call) {
  const std::vector<session::MemberStatus> members = call.service().member_statuses();
  const auto up = std::ranges::count(members, true, &session::MemberStatus::up);
  if (up > std::ssize(members) / 2) {
    return false;
  }
  call.error("NOMAJORITY a change of the libraries needs a majority of the " +
             std::to_string(members.size()) + " members, up=" + std::to_string(up) +
             ", nothing was applied; check RING MEMBERS");
  return true;
}

void replicate_libraries(Call& call, catalog::CatalogUpdate update) {
  const auto shared = std::make_shared<const catalog::CatalogUpdate>(std::move(update));
  request_status(call, [shared](session::NodeService& service, ClientToken token) {
    service.replicate_libraries(token, shared);
  });
}

catalog::CatalogStamp stamp_of(Call& call) {
  return {call.service().cluster_now_ms(), call.service().self()};
}

LoadLibraries::LoadLibraries(Call& call, std::vector<std::shared_ptr<catalog::Library>> libraries,
                             catalog::Catalog::Policy policy, From from)
    : scripts_(call.hub().scripts()),
      libraries_(std::move(libraries)),
      policy_(policy),
      from_(from) {}

LoadLibraries::~LoadLibraries() {
  if (runner_ != nullptr) {
    scripts_.engine().recycle(runner_);
  }
}

void LoadLibraries::start(Call& call) {
  runner_ = scripts_.engine().take_runner();
  if (runner_ == nullptr) {
    return call.error("TRYAGAIN too many scripts are running on this node, nothing was applied");
  }
  advance(call);
}

void LoadLibraries::number_done(Call& call, uint64_t) {
  advance(call);
}

void LoadLibraries::advance(Call& call) {
  scripting::ScriptRunner& runner = *runner_;
  while (next_ < libraries_.size()) {
    if (time_slices_ == 0) {
      runner.start_load(libraries_[next_]);
    }
    if (runner.resume() != Pause::kEnd) {
      if (++time_slices_ == kLoadTimeSlicesMax) {
        runner.abort("FUNCTION LOAD timeout");
      }
      call.yield_task();
      return;
    }
    if (!take_functions(call)) {
      return;
    }
    if (next_ < libraries_.size()) {
      call.yield_task();
      return;
    }
  }
  add(call);
}

bool LoadLibraries::take_functions(Call& call) {
  scripting::ScriptRunner& runner = *runner_;
  if (const std::string error = runner.error(); !error.empty()) {
    call.error("ERR " + error);
    return false;
  }
  libraries_[next_]->functions = runner.take_functions();
  if (libraries_[next_]->functions.empty()) {
    call.error("ERR No functions registered");
    return false;
  }
  ++next_;
  time_slices_ = 0;
  return true;
}

/// Redis quotes the name in errors from FUNCTION LOAD, but not in those from FUNCTION RESTORE.
std::string LoadLibraries::name_for_error(const std::string& name) const {
  return from_ == From::kText ? "'" + name + "'" : name;
}

void LoadLibraries::add(Call& call) {
  if (reject_without_majority(call)) {
    return;
  }
  catalog::Catalog::Change change = scripts_.catalog().with_lock([&](catalog::Catalog& catalog) {
    return catalog.add_libraries({libraries_.begin(), libraries_.end()}, policy_, stamp_of(call));
  });
  if (!change.library.empty()) {
    call.error("ERR Library " + name_for_error(change.library) + " already exists");
  } else if (!change.function.empty()) {
    call.error("ERR Function " + change.function + " already exists");
  } else if (!change.fits) {
    call.error(
        "OOM the limit on the number or total size of libraries is reached; see FUNCTION FLUSH");
  } else {
    call.call_service([&](session::NodeService& service, ClientToken token) {
      service.replicate_libraries(
          token, std::make_shared<catalog::CatalogUpdate>(std::move(change.update)));
    });
  }
}

void LoadLibraries::status_done(Call& call, std::string& error) {
  if (!error.empty()) {
    call.error(error);
  } else if (from_ == From::kText) {
    call.reply().bulk(libraries_.front()->name);
  } else {
    call.reply().ok();
  }
}

}  // namespace kindred::commands
