#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/draft.h"
#include "server/session/hub.h"
#include "server/session/transaction.h"

namespace kindred {

/// A script's Draft as commands see it: by the names of keys.
class ScriptKeys final : public ActionPerformer {
 public:
  explicit ScriptKeys(SessionHub& hub) : hub_(hub) {}

  /// Knows no key any more, and nothing was written.
  void begin(uint64_t now_ms);
  /// See Draft.
  void allow_versions() {
    draft_.allow_versions(resolve_by(hub_.service()), hub_.settings().siblings_max);
  }
  [[nodiscard]] bool knows(std::string_view key) const { return draft_.place_of(key) < size(); }
  /// See Draft.
  void add(const KeyRef& key, const Outcome& read);
  size_t size() const { return draft_.size(); }
  [[nodiscard]] KeyRef first_key() const { return draft_.first_key(); }
  Draft& draft() { return draft_; }

  /// A command begins, whose actions run() gets, and has ended.
  void begin_command() {
    missing_.clear();
    has_met_other_database_ = false;
  }
  /// Whether it has changed something.
  bool end_command(const CommandSpec& spec);
  /// Keys that it named itself (SORT) and that are not known. It has failed for lack of them. Good
  /// until the next command begins.
  const std::vector<std::string>& missing() const { return missing_; }
  /// It named a key of another database than the known ones, and has failed for that.
  bool has_met_other_database() const { return has_met_other_database_; }
  Outcome run(const TransactionProgram::Action& action) override;

  bool has_written() const { return !draft_.actions().empty(); }
  /// Tells those who listen to changes of keys. False where the actions did not come to what the
  /// script saw.
  [[nodiscard]] bool publish(std::string_view outcomes);

 private:
  SessionHub& hub_;
  Draft draft_;
  boost::container::small_vector<const CommandSpec*, 4> specs_;  // of the draft's actions
  std::vector<std::string> missing_;
  bool has_met_other_database_ = false;
};

}  // namespace kindred
