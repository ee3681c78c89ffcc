#include "replication/types/command.h"

#include "replication/ports/operation_fields.h"

namespace kindred::codec {

/// The arguments come first, so that argument_count() can read their number.
void fields(auto& io, Of<types::Command> auto& command) {
  io(command.args, command.name, command.resp_version, command.seed, command.memory_bytes_max);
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
  return operation.modification == Modification::kCommand
             ? ByteReader(operation.value.bytes()).number<uint32_t>()
             : 0;
}

}  // namespace kindred::types
