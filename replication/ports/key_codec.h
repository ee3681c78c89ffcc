#pragma once

#include <string>
#include <string_view>

#include "replication/keyspace/key_partitions.h"
#include "replication/ports/messages.h"

namespace kindred {

/// The functions of the storage format that routing needs. They are passed in, because replication
/// code does not depend on that format. See kKeyCodec. All are thread-safe.
struct KeyCodec {
  KeyRef (*make_key)(std::string_view key, const KeyPartitions& partitions);
  void (*encode_record)(const KeyRef& key, const State& state, std::string* out);
  Value (*encode_large_record)(const KeyRef& key, const State& state);
};

}  // namespace kindred
