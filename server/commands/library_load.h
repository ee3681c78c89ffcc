#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/lua/library_store.h"
#include "server/session/call.h"
#include "server/session/task.h"
#include "server/session/worker_scripts.h"

namespace kindred {

/// FUNCTION LOAD and RESTORE: runs the code of libraries, which tells their functions, then adds
/// them all or none.
class LoadLibraries final : public Task {
 public:
  enum class From : uint8_t { kText, kDump };

  /// They have no functions yet.
  LoadLibraries(Call& call, std::vector<std::shared_ptr<Library>> libraries,
                LibraryStore::Policy policy, From from);
  ~LoadLibraries() override;

  void start(Call& call) override;
  void number_done(Call& call, uint64_t number) override;
  void status_done(Call& call, std::string& error) override;

 private:
  void go_on(Call& call);
  bool take_functions(Call& call);
  void add(Call& call);
  void fail(Call& call, const std::string& flaw);
  std::string name_for_error(const std::string& name) const;

  WorkerScripts& scripts_;
  ScriptRunner* runner_ = nullptr;
  std::vector<std::shared_ptr<Library>> libraries_;
  LibraryStore::Policy policy_;
  From from_;
  size_t next_ = 0;  // the one that loads
  int turns_ = 0;    // that it has had
};

/// Tells the other nodes of a change, then replies OK.
void tell_libraries(Call& call, LibraryNews news);

/// The present moment for changes that this node makes.
[[nodiscard]] LibraryStamp stamp_of(Call& call);

}  // namespace kindred
