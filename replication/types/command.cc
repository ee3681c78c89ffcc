#include "replication/types/command.h"

#include "replication/ports/operation_fields.h"

namespace kindred::codec {

/// The offsets and the arguments come first, for edited_offsets() and argument_count().
void fields(auto& io, Of<types::Command> auto& command) {
  io(command.edited_offsets, command.args, command.name, command.resp_version, command.seed);
  io.varint(command.memory_bytes_max, command.sent_ms, command.ttl_margin_ms);
}

}  // namespace kindred::codec

namespace kindred::types {

void encode_command(const Command& command, std::string* bytes) {
  constexpr size_t kFixedBytes = 32;
  size_t size = kFixedBytes + command.name.size();
  for (const std::string_view argument : command.args) {
    size += sizeof(uint32_t) + argument.size();
  }
  bytes->clear();
  bytes->reserve(size);
  codec::Writer{ByteWriter(bytes)}(command);
}

bool decode_command(std::string_view bytes, Command* command) {
  codec::Reader io{ByteReader(bytes)};
  io(*command);
  return io.stream.complete();
}

size_t argument_count(const Operation& operation) {
  uint32_t offsets = 0;  // A write to a collection has none.
  uint32_t arguments = 0;
  if (operation.modification == Modification::kCommand) {
    codec::Reader{ByteReader(operation.value.bytes())}.varint(offsets, arguments);
  }
  return arguments;
}

Command::Offsets edited_offsets(const Operation& operation) {
  Command::Offsets offsets;
  if (operation.modification == Modification::kValueCommand) {
    codec::Reader{ByteReader(operation.value.bytes())}(offsets);
  }
  return offsets;
}

}  // namespace kindred::types
