#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "replication/ports/ports.h"
#include "server/lua/engine.h"
#include "server/lua/script_store.h"
#include "server/session/script_waves.h"

namespace kindred {

class LibraryStore;
class ReplyWriter;
class ScriptSession;
class SessionHub;

/// What commands are told that such a script is in the way of.
inline std::string busy_error(bool is_function) {
  return std::string("BUSY Redis is busy running a script. You can only call ") +
         (is_function ? "FUNCTION" : "SCRIPT") + " KILL or SHUTDOWN NOSAVE.";
}

/// A script under way, as others see it.
class RunningScript {
 public:
  virtual ~RunningScript() = default;
  virtual uint64_t began_us() const = 0;
  virtual bool is_function() const = 0;
  /// Its name and the command that runs it.
  virtual void describe(ReplyWriter& reply) const = 0;
  /// It has written what others may have seen.
  virtual bool has_written() const = 0;
  /// It ends by an error before its next instruction.
  virtual void kill() = 0;
};

/// What the scripts of a worker share: Lua, places to run in, and lines for keys that several want.
/// One thread.
class WorkerScripts {
 public:
  WorkerScripts(SessionHub& hub, std::shared_ptr<ScriptStore> store,
                std::shared_ptr<LibraryStore> libraries, ScriptEngine::Log log);
  ~WorkerScripts();
  WorkerScripts(const WorkerScripts&) = delete;
  WorkerScripts& operator=(const WorkerScripts&) = delete;

  ScriptStore& store() { return *store_; }
  LibraryStore& libraries() { return *libraries_; }
  ScriptEngine& engine() { return engine_; }
  ScriptWaves& waves() { return waves_; }

  /// sha1_hex(), which is spared where the text is that of the last call. Good until the next one.
  const std::string& sha_of(std::string_view body);

  struct Place {
    ScriptRunner* runner = nullptr;
    std::unique_ptr<ScriptSession> session;
  };
  /// Null where as many are taken as there may be.
  [[nodiscard]] Place* take_place();
  void give_back(Place* place);

  /// Scripts that begin with the same key take turns, as they would only disturb each other. True:
  /// it is the caller's; else it is when `token` is answered.
  [[nodiscard]] bool enter_line(uint64_t key_hash, ClientToken token, RunningScript* script);
  struct Waiting {
    ClientToken token = 0;
    uint64_t since_us = 0;
    RunningScript* script = nullptr;
  };
  using Line = boost::container::small_vector<Waiting, 1>;
  /// Of one who is in it. The first has its turn.
  const Line& line(uint64_t key_hash) const { return lines_.at(key_hash); }
  size_t line_length(uint64_t key_hash) const {
    const auto found = lines_.find(key_hash);
    return found == lines_.end() ? 0 : found->second.size();
  }
  [[nodiscard]] bool has_turn(uint64_t key_hash, ClientToken token) const;
  /// Those who have waited for long leave the line, and are answered. Called by who has the turn.
  void end_long_waits(uint64_t key_hash);
  /// Of one that has, or awaits, its turn. Does nothing for one that has left. After its turn, the
  /// scripts that its client has sent behind it go to the end of the line.
  void leave_line(uint64_t key_hash, ClientToken token);

  /// Whether a script has written, so that it will most likely do so again. `id`: its sha, or what
  /// names a function.
  [[nodiscard]] bool is_writer(const std::string& id) const { return writers_.contains(id); }
  void note_writer(const std::string& id);

  /// A partition whose script, at any worker of the node, runs beyond busy-reply-threshold.
  struct Busy {
    uint64_t client_id = 0;
    uint8_t database = 0;
    uint16_t partition = 0;
    bool is_function = false;
    uint32_t sequence = 0;  // of the script, among its client's commands
    friend bool operator==(const Busy&, const Busy&) = default;
  };
  std::vector<Busy>& busy() { return busy_; }
  /// Here at once, and soon at the other workers.
  void begin_busy(const Busy& busy);
  /// The same. Without `sequence`: of all scripts of that client.
  void end_busy(uint64_t client_id, std::optional<uint32_t> sequence);

  void note_running(RunningScript* script) { running_.push_back(script); }
  void note_ended(RunningScript* script) { std::erase(running_, script); }
  const std::vector<RunningScript*>& running() const { return running_; }

 private:
  SessionHub& hub_;
  std::shared_ptr<ScriptStore> store_;
  std::shared_ptr<LibraryStore> libraries_;
  ScriptEngine engine_;
  ScriptWaves waves_;
  std::vector<std::unique_ptr<Place>> places_;
  std::vector<Place*> free_places_;
  std::unordered_map<uint64_t, Line> lines_;
  std::vector<RunningScript*> running_;
  std::vector<Busy> busy_;
  std::unordered_set<std::string> writers_;  // by id
  std::string last_body_;
  std::string last_sha_;
};

}  // namespace kindred
