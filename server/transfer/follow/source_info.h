#pragma once

#include <bitset>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "replication/ring/slot.h"
#include "server/transfer/follow/checkpoint.h"

namespace kindred::transfer {

/// Returns the value of a field in the text of INFO, or an empty string.
std::string info_field(std::string_view info, const std::string& name);
/// Returns the end of the source's replication stream, given the text of INFO.
StreamPosition position_in(std::string_view info);
/// Returns the databases that have keys, given the text of INFO.
std::set<uint64_t> databases_in(const std::string& info);

/// The hash slots whose keys the source holds.
class SourceSlots {
 public:
  /// `text` lists slots and ranges, such as "0-5460 7000". If it is empty, the source is not part
  /// of a Redis Cluster and holds all keys.
  explicit SourceSlots(std::string text = "");
  /// Returns the list of the answering node's slots in a reply to CLUSTER NODES.
  static std::string listed_in(const std::string& nodes);

  const std::string& text() const { return text_; }
  bool contains(std::string_view key) const { return text_.empty() || slots_[key_slot(key)]; }

 private:
  std::string text_;
  std::bitset<kSlotCount> slots_;
};

}  // namespace kindred::transfer
