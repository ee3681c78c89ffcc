#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/session/call.h"
#include "server/session/scripting/worker_scripts.h"
#include "server/session/task.h"

namespace kindred::commands {

/// Implements FUNCTION LOAD and FUNCTION RESTORE. It runs each library's code to discover its
/// functions, and then adds either all the libraries or none.
class LoadLibraries final : public session::Task {
 public:
  enum class From : uint8_t { kText, kDump };

  /// `libraries` have no function lists yet. The task fills those in by running each library's
  /// code.
  LoadLibraries(Call& call, std::vector<std::shared_ptr<catalog::Library>> libraries,
                catalog::Catalog::Policy policy, From from);
  ~LoadLibraries() override;

  void start(Call& call) override;
  void number_done(Call& call, uint64_t number) override;
  void status_done(Call& call, std::string& error) override;

 private:
  void advance(Call& call);
  bool take_functions(Call& call);
  void add(Call& call);
  std::string name_for_error(const std::string& name) const;

  session::WorkerScripts& scripts_;
  scripting::ScriptRunner* runner_ = nullptr;
  std::vector<std::shared_ptr<catalog::Library>> libraries_;
  catalog::Catalog::Policy policy_;
  From from_;
  size_t next_ = 0;      // The index of the library that is loading.
  int time_slices_ = 0;  // The number of time slices that this library has used.
};

/// Replies with an error and returns true if too few members are up to change the libraries.
[[nodiscard]] bool reject_without_majority(Call& call);

/// Persists and replicates a change of the libraries, and then replies OK.
void replicate_libraries(Call& call, catalog::CatalogUpdate update);

/// Returns the timestamp for a library change that this node makes now.
[[nodiscard]] catalog::CatalogStamp stamp_of(Call& call);

}  // namespace kindred::commands
