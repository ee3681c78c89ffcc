#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "replication/base/small_vector.h"
#include "replication/ports/operation.h"

namespace kindred::types {

class Key;

/// A command on one key, as it travels to the node that holds the key. It is the value of a read
/// with op_flag::kWantAnswer, or of a write with Modification::kCommand or kValueCommand. It owns
/// no data.
struct Command {
  using Offsets = boost::container::small_vector<uint64_t, 1>;

  std::string_view name;  // Selects the handler.
  boost::container::small_vector<std::string_view, 8> args = {};
  uint8_t resp_version = 2;
  uint32_t seed = 0;  // For commands that make random choices.
  /// A command whose arguments multiply its reply or its writes fails with kRequestTooLarge instead
  /// of using more memory than this, not counting its largest element.
  uint64_t memory_bytes_max = uint64_t{64} << 20;
  uint64_t sent_ms = 0;        // The time at the client's node, from which a key's new TTL counts.
  uint64_t ttl_margin_ms = 0;  // That node's MutationTime::ttl_margin_ms.
  /// The bytes at which SETRANGE, SETBIT or BITFIELD writes. The write may have to pad the string
  /// up to them, so they determine its cost.
  Offsets edited_offsets = {};
};

/// Runs a command's handler on `key`, and stores the reply in the outcome's `value`. The server
/// implements it with the Redis commands, and the simulator with its own. Any thread may call it.
using Interpreter = void (*)(const Command& command, Key& key, Outcome* outcome);

/// Replaces `bytes` with the encoded command.
void encode_command(const Command& command, std::string* bytes);
/// Returns false if the input is malformed. The command points into `bytes`.
[[nodiscard]] bool decode_command(std::string_view bytes, Command* command);
/// Returns the number of arguments of a write to a collection, and 0 for any other operation.
[[nodiscard]] size_t argument_count(const Operation& operation);
/// Returns the Command::edited_offsets of an operation, without decoding its arguments.
[[nodiscard]] Command::Offsets edited_offsets(const Operation& operation);

}  // namespace kindred::types
