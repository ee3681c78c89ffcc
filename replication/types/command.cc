#include "replication/types/command.h"

#include "replication/types/packing.h"

namespace kindred::types {

void encode_command(const Command& command, std::string* bytes) {
  constexpr size_t kFixedBytes = 32;
  size_t size = kFixedBytes + command.name.size();
  for (const std::string_view argument : command.args) {
    size += sizeof(uint32_t) + argument.size();
  }
  bytes->clear();
  bytes->reserve(size);
  put(bytes, static_cast<uint32_t>(command.args.size()), command.resp_version, command.popped_type,
      command.seed, command.memory_bytes_max);
  put_bytes(bytes, command.name);
  for (const std::string_view argument : command.args) {
    put_bytes(bytes, argument);
  }
  for (const KeyRef& key : command.priority_keys) {
    put(bytes, key.hash, key.slot);
    put_bytes(bytes, key.key);
  }
}

bool decode_command(std::string_view bytes, Command* command) {
  PackedDecoder decoder(bytes);
  const auto count = decoder.fixed<uint32_t>();
  decoder.read(&command->resp_version, &command->popped_type, &command->seed,
               &command->memory_bytes_max);
  command->name = decoder.take_bytes();
  command->args.clear();
  for (uint32_t i = 0; i < count && decoder.ok(); ++i) {
    command->args.push_back(decoder.take_bytes());
  }
  command->priority_keys.clear();
  while (decoder.ok() && !decoder.at_end()) {
    KeyRef& key = command->priority_keys.emplace_back();
    decoder.read(&key.hash, &key.slot);
    key.key = decoder.take_bytes();
    decoder.expect(key.slot < kSlotCount);
  }
  return decoder.ok();
}

size_t argument_count(const Operation& operation) {
  return operation.modification == Modification::kCommand
             ? PackedDecoder(operation.value.bytes()).fixed<uint32_t>()
             : 0;
}

}  // namespace kindred::types
