#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "replication/causal/value.h"
#include "replication/ports/messages.h"

namespace kindred {

/// A longer record can't be sent to the other owners, so it is not stored either.
inline constexpr size_t kRecordBytesMax = (size_t{1} << 30) - (size_t{1} << 20);

/// What a shard asks its driver about large records. As it stands here: for a driver that copies,
/// and to which they come at once. Calls are made from within a step, on the shard's thread.
/// docs/design/large-values.md
class LargeRecordPorts {
 public:
  virtual ~LargeRecordPorts() = default;

  /// `bytes`, owned, for a later step: without a copy where they lie in a large record that was
  /// encoded or came in this step.
  [[nodiscard]] virtual Value share(std::string_view bytes) { return Value::copied(bytes); }
  /// What share() gave in an earlier step is used again in this one.
  virtual void take_up(const Value& /*kept*/) {}
  /// When parts of a large message of this id last moved, sent or on their way here, by
  /// Now::mono_us; 0: none lately. A deadline is for a lack of progress, not for size.
  [[nodiscard]] virtual uint64_t moved_us(MessageId /*id*/) const { return 0; }
};

}  // namespace kindred
