#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/transfer/follow/retrying_client.h"

namespace kindred::transfer {

/// A command that reads a bounded part of a key. Starting with TYPE, the source's reply to each
/// read determines further reads, which together cover the key.
struct KeyRead {
  Command command;
  size_t size = 128;  // About how many elements the reply may have.

  const std::string& key() const { return command[command[0] == "XINFO" ? 2 : 1]; }
  /// Returns false if the read only serves to find further reads.
  bool is_compared() const;
  /// Names the part of the key that is read, such as "the expiry time".
  std::string subject() const;
};

/// Returns the HPEXPIRETIME command for the fields of an HMGET or HPEXPIRETIME.
Command field_expiry_query(const KeyRead& read);

/// Returns the reads that follow from the source's reply to `read`.
std::vector<KeyRead> reads_after(const KeyRead& read, const resp::Reply& reply,
                                 bool with_field_ttls);

/// Returns whether two replies describe the same data. The target's expiry times must be held.
/// Encodings are ignored, and so is what Redis does not replicate exactly, such as idle times.
bool replies_agree(const KeyRead& read, const resp::Reply& source, const resp::Reply& target);

}  // namespace kindred::transfer
