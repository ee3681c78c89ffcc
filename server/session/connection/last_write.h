#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "replication/causal/dot.h"
#include "replication/ports/operation.h"
#include "server/session/service/token.h"

namespace kindred::session {

struct KeyName;

/// Remembers the most recent write of one connection, whose replication WAIT checks.
class LastWrite {
 public:
  /// Returns the key that this connection wrote last, for WAIT, or an empty string.
  const std::string& key() {
    copy_key();
    return key_;
  }
  uint8_t database() const { return database_; }
  /// Returns the dot (version id) of the last write. It is zero if the write is pending or changed
  /// nothing.
  const Dot& dot() const { return dot_; }
  /// Records a submitted write as the one that WAIT refers to. To avoid a copy for every write in a
  /// pipeline, the key name is copied only later, so it must stay valid until control returns to
  /// the event loop.
  void note_submitted(const KeyRef& key, const TokenParts& token) {
    order_ = next_order();
    borrowed_key_ = key.key;
    database_ = key.database;
    token_ = token;
    dot_ = Dot{};
  }
  /// Returns the next sequence number for a command that may write. Commands can finish out of
  /// order, so these numbers determine which write is the last one for WAIT.
  uint64_t next_order() { return ++issued_order_; }
  /// Records the last write of a finished script, transaction or multi-key command for WAIT, unless
  /// a later command has already written. `order` is the command's next_order().
  void note_finished(uint64_t order, const KeyName& key, const Dot& dot);
  void clear() {
    borrowed_key_ = {};
    key_.clear();
    token_.reset();
    dot_ = Dot{};
  }
  /// Stores the dot of a finished operation if that operation is the last write.
  void note_outcome(const TokenParts& token, const Dot& written) {
    if (token_ == token && !written.is_zero()) {
      dot_ = written;
    }
  }
  /// Copies the key name given to note_submitted(). Call this before its buffer is reused.
  void copy_key() {
    if (borrowed_key_.data() != nullptr) {
      key_.assign(borrowed_key_);
      borrowed_key_ = {};
    }
  }

 private:
  std::string key_;
  /// A key name that has yet to be copied to `key_`.
  std::string_view borrowed_key_;
  std::optional<TokenParts> token_;
  Dot dot_;
  uint64_t issued_order_ = 0;
  uint64_t order_ = 0;
  uint8_t database_ = 0;
};

}  // namespace kindred::session
