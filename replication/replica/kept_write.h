#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred {

/// A write of a read-modify-write that is kept past the step that brought it.
class KeptWrite {
 public:
  KeptWrite() = default;
  KeptWrite(const KeptWrite&) = delete;
  KeptWrite& operator=(const KeptWrite&) = delete;

  void keep(NodeId sender, const LookedWrite& message) {
    let_go();
    from = sender;
    message_ = message;
    keys_.reserve(message.entries.size());  // they must not move
    for (const RangeEntry& entry : message.entries) {
      RangeEntry& kept = entries_.emplace_back(entry);
      kept.key.key = keys_.emplace_back(entry.key.key);
      kept.record = records_.emplace_back(Value::kept(entry.record)).bytes();
    }
    follows_.assign(message.follows.begin(), message.follows.end());
    message_.entries = entries_;
    message_.follows = follows_;
    bases_.assign(message.bases.begin(), message.bases.end());
    message_.bases = bases_;
  }
  /// Keys may be of other partitions by now.
  void place(size_t entry, const KeyRef& key) { entries_[entry].key = key; }
  const LookedWrite& message() const { return message_; }
  size_t size_bytes() const {
    size_t size = 0;
    for (const RangeEntry& entry : entries_) {
      size += 2 * sizeof(RangeEntry) + entry.key.key.size() + entry.record.size();
    }
    return size;
  }
  void let_go() {
    entries_.clear();
    keys_.clear();
    records_.clear();
    follows_.clear();
  }

  NodeId from = 0;

 private:
  LookedWrite message_;
  std::vector<std::string> keys_;
  std::vector<Value> records_;
  std::vector<RangeEntry> entries_;
  std::vector<Stamp> follows_;
  std::vector<Basis> bases_;
};

/// The same of a proposal.
class KeptProposal {
 public:
  KeptProposal(NodeId sender, const Proposal& message)
      : voters_(message.voters.begin(), message.voters.end()), message_(message) {
    write_.keep(sender, message);
    static_cast<LookedWrite&>(message_) = write_.message();
    message_.voters = voters_;
  }

  const Proposal& message() const { return message_; }
  size_t size_bytes() const { return write_.size_bytes(); }

 private:
  KeptWrite write_;
  std::vector<NodeId> voters_;
  Proposal message_;
};

}  // namespace kindred
