#include "server/commands/common/read.h"

#include <iterator>

#include <algorithm>
#include "protocol/command/errors.h"
#include "replication/types/data_type.h"
#include "replication/types/string/bitfield.h"
#include "server/commands/common/options.h"

namespace kindred::commands {

std::optional<uint8_t> type_named(std::string_view name) {
  for (const auto instance : types::kDataTypes) {
    const types::TypeTraits& traits = instance().traits();
    if (!traits.appears_as_string && is_word(name, traits.name)) {
      return traits.tag;
    }
  }
  return std::nullopt;
}

StringRead read_string(Call& call, const Outcome& outcome, std::string_view* value) {
  *value = {};
  if (call.failed(outcome)) {
    return StringRead::kFailed;
  }
  const Sibling* sibling = found_sibling(outcome, call.now_ms());
  if (sibling == nullptr) {
    return StringRead::kMissing;
  }
  if (sibling->type != kTypeString) {
    call.error(error_text::kWrongType);
    return StringRead::kFailed;
  }
  *value = sibling->value.bytes();
  return StringRead::kFound;
}

void render_bitfield_results(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  std::vector<types::BitfieldResult> results;
  if (!types::decode_results(outcome.value.bytes(), &results)) {
    return call.error("ERR could not decode the response from the coordinating node");
  }
  resp::ReplyWriter& reply = call.reply();
  reply.array(results.size());
  for (const types::BitfieldResult& result : results) {
    if (result) {
      reply.integer(*result);
    } else {
      reply.null();
    }
  }
}

bool find_string(Call& call, Outcome& outcome, Value* value) {
  const Sibling* sibling = found_sibling(outcome, call.now_ms());
  if (sibling == nullptr || sibling->type != kTypeString) {
    return false;
  }
  const bool is_kept = sibling->value.fills_its_block() ||
                       (sibling->value.is_owned() && sibling->value.size() < kLargeValueBytes);
  *value = is_kept ? sibling->value : Value::copied(sibling->value.bytes());
  return true;
}

size_t read_window(size_t largest_bytes) {
  constexpr size_t kBytesMax = size_t{16} << 20;
  constexpr size_t kReadsMax = 128;
  return std::clamp<size_t>(kBytesMax / (largest_bytes + 1), 1, kReadsMax);
}

}  // namespace kindred::commands
