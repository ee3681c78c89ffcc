#pragma once

#include <memory>
#include <string_view>

#include "protocol/record/key.h"
#include "replication/atomic/log/log_record.h"
#include "replication/ports/log_entry.h"

namespace kindred {

inline constexpr uint32_t kSamplePartitions = 256;

inline KeyEffect sample_effect(std::string_view key, std::string_view record) {
  KeyEffect result{{}, Value::copied(record), {11, 12}, {13, 14}, 15, Value::copied("where"), 35};
  result.key.assign(record::make_key(key, kSamplePartitions));
  return result;
}

/// An entry for the key "k" in which every field but the fragment is set. It follows the position
/// {2, 4}.
inline std::shared_ptr<LogEntry> sample_entry(std::string_view record = "record") {
  return std::make_shared<LogEntry>(LogEntry{{3, 5},
                                             2,
                                             true,
                                             {sample_effect("k", record)},
                                             {{{16, 17}, 18, Value::copied("reply")}},
                                             {{{25, 26}, {sample_effect("k", record)}}},
                                             {{27, 28}},
                                             {{{29, 30}, {31, 32}, {33, 340}}},
                                             {}});
}

/// Unlike atomic::seal_entry(), this also encodes an invalid entry.
inline SharedEntry with_encoding(LogEntry entry) {
  entry.encoded = atomic::encode_entry(entry);
  return std::make_shared<LogEntry>(std::move(entry));
}

}  // namespace kindred
