#include "server/commands/library_load.h"

#include <utility>

#include "server/lua/runner.h"

namespace kindred {

namespace {

using Pause = ScriptRunner::Pause;

/// FUNCTION LOAD fails if a library's code runs for this many time slices of one millisecond. That
/// is ample, because the code only has to register its functions.
constexpr int kLoadTimeSlicesMax = 500;

class ReplicateLibraries final : public Task {
 public:
  explicit ReplicateLibraries(LibraryUpdate update)
      : update_(std::make_shared<LibraryUpdate>(std::move(update))) {}

  void start(Call& call) override {
    call.call_service([this](NodeService& service, ClientToken token) {
      service.replicate_libraries(token, std::move(update_));
    });
  }
  void status_done(Call& call, std::string& error) override {
    if (error.empty()) {
      call.reply().ok();
    } else {
      call.error(error);
    }
  }

 private:
  std::shared_ptr<const LibraryUpdate> update_;
};

}  // namespace

void replicate_libraries(Call& call, LibraryUpdate update) {
  call.start(std::make_unique<ReplicateLibraries>(std::move(update)));
}

LibraryStamp stamp_of(Call& call) {
  return {call.service().cluster_now_ms(), call.service().self()};
}

LoadLibraries::LoadLibraries(Call& call, std::vector<std::shared_ptr<Library>> libraries,
                             LibraryStore::Policy policy, From from)
    : scripts_(call.hub().scripts()),
      libraries_(std::move(libraries)),
      policy_(policy),
      from_(from) {}

LoadLibraries::~LoadLibraries() {
  if (runner_ != nullptr) {
    scripts_.give_back(runner_);
  }
}

void LoadLibraries::start(Call& call) {
  runner_ = scripts_.take_runner();
  if (runner_ == nullptr) {
    call.error("TRYAGAIN too many scripts are running on this node, nothing was applied");
    return;
  }
  advance(call);
}

void LoadLibraries::number_done(Call& call, uint64_t) {
  advance(call);
}

void LoadLibraries::advance(Call& call) {
  ScriptRunner& runner = *runner_;
  std::string defect;
  while (next_ < libraries_.size()) {
    if (!runner.is_loading()) {
      turns_ = 0;
      if (!runner.start_load(libraries_[next_], &defect)) {
        fail(call, defect);
        return;
      }
    }
    if (runner.resume() != Pause::kEnd) {
      if (++turns_ == kLoadTimeSlicesMax) {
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
  ScriptRunner& runner = *runner_;
  std::string defect;
  if (!runner.end_load(&defect)) {
    fail(call, defect);
    return false;
  }
  libraries_[next_]->functions = runner.take_functions();
  if (libraries_[next_]->functions.empty()) {
    fail(call, "No functions registered");
    return false;
  }
  ++next_;
  return true;
}

void LoadLibraries::fail(Call& call, const std::string& defect) {
  call.error("ERR " + defect);
}

/// Redis quotes the name in errors from FUNCTION LOAD, but not in those from FUNCTION RESTORE.
std::string LoadLibraries::name_for_error(const std::string& name) const {
  return from_ == From::kText ? "'" + name + "'" : name;
}

void LoadLibraries::add(Call& call) {
  LibraryStore::Change change =
      scripts_.libraries().add({libraries_.begin(), libraries_.end()}, policy_, stamp_of(call));
  if (!change.library.empty()) {
    fail(call, "Library " + name_for_error(change.library) + " already exists");
  } else if (!change.function.empty()) {
    fail(call, "Function " + change.function + " already exists");
  } else if (!change.has_room) {
    call.error(
        "OOM the limit on the number or total size of libraries is reached; see FUNCTION FLUSH");
  } else {
    call.call_service([&](NodeService& service, ClientToken token) {
      service.replicate_libraries(token, std::make_shared<LibraryUpdate>(std::move(change.update)));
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

}  // namespace kindred
