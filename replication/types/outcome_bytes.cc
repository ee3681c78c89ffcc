#include "replication/types/outcome_bytes.h"

#include "replication/ports/operation_fields.h"

namespace kindred::types {

std::string encode_logged_reply(const Outcome& outcome, std::span<const KeyVersion> versions) {
  constexpr size_t kUsualFieldBytes = 48;
  std::string bytes;
  bytes.reserve(kUsualFieldBytes + outcome.value.size() + value_bytes(outcome.state));
  codec::Writer io{ByteWriter(&bytes)};
  io(outcome);
  io.list(versions, codec::kNoLimit);
  return bytes;
}

bool decode_logged_reply(std::string_view bytes, Outcome* outcome,
                         std::vector<KeyVersion>* versions) {
  codec::Reader io{ByteReader(bytes)};
  io(*outcome, *versions);
  outcome->value.own();
  return io.stream.complete();
}

}  // namespace kindred::types
