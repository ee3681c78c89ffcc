#include "server/commands/common/read.h"

#include <iterator>

#include <algorithm>
#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "replication/types/type_table.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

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

namespace {

void write_payload(const Outcome& outcome, resp::ReplyWriter& reply) {
  const auto type = static_cast<uint8_t>(outcome.integer);
  reply.bulk(Value::taken(rdb::encode_payload(type, outcome.value.bytes())).bytes());
}

void render_answer(Call& call, Outcome& outcome) {
  types::StringQuery query;
  // Decoding cannot fail, because submit_string_query() encoded the query.
  static_cast<void>(types::decode_string_query(call.slot().key, &query));
  if (call.failed(outcome)) {
    return;
  }
  switch (query.what) {
    case types::StringQuery::What::kBitfield:
      return render_bitfield_results(call, outcome);
    case types::StringQuery::What::kRange:
    case types::StringQuery::What::kEncoding:
      return outcome.has_value ? call.reply().bulk(outcome.value.bytes()) : call.reply().null();
    case types::StringQuery::What::kContents:
      return outcome.has_value ? format_outcome(call, outcome, write_payload) : call.reply().null();
    default:
      return call.reply().integer(outcome.integer);
  }
}

}  // namespace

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

void submit_string_query(Call& call, const types::StringQuery& query, size_t key_index) {
  call.slot().key = types::encode_string_query(query);
  Operation operation = call.operation(OpKind::kRead, key_index);
  operation.flags = op_flag::kWantAnswer;
  operation.value = Value::borrowed(call.slot().key);
  call.submit(operation, render_answer);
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

Operation query_operation(const KeyRef& key, types::StringQuery::What what) {
  Operation read;
  read.key = key;
  read.flags = op_flag::kWantAnswer;
  read.value = Value::taken(types::encode_string_query({.what = what}));
  return read;
}

size_t read_window(size_t largest_bytes) {
  constexpr size_t kBytesMax = size_t{16} << 20;
  constexpr size_t kReadsMax = 128;
  return std::clamp<size_t>(kBytesMax / (largest_bytes + 1), 1, kReadsMax);
}

}  // namespace kindred::commands
