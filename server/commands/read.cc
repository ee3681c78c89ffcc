#include "server/commands/read.h"

#include <iterator>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "replication/types/bitfield.h"
#include "server/commands/options.h"
#include "server/commands/stages.h"

namespace kindred {

namespace {

constexpr std::string_view kTypeNames[] = {"string", "hash", "set", "zset", "list", "", "stream"};

}  // namespace

std::string_view name_of_type(uint8_t type) {
  return type < std::size(kTypeNames) ? kTypeNames[type] : "unknown";
}

std::optional<uint8_t> type_named(std::string_view name) {
  for (size_t type = 0; type < std::size(kTypeNames); ++type) {
    if (is_word(name, kTypeNames[type])) {
      return static_cast<uint8_t>(type);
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

void render_results(const Outcome& outcome, Call& call) {
  std::vector<BitfieldResult> results;
  if (!decode_results(outcome.value.bytes(), &results)) {
    call.error("ERR could not decode the response from the coordinating node");
    return;
  }
  write_results(results, call.reply());
}

/// Encodes the DUMP payload of a large value on a background thread.
class DumpPayloadTask final : public Stages {
 public:
  DumpPayloadTask(uint8_t type, Value contents) : type_(type), contents_(std::move(contents)) {}

  bool holds_arguments() const override { return false; }
  void begin(Call& call) override {
    make_value(
        call, contents_.size(),
        [type = type_, contents = contents_] {
          return rdb::encode_payload(type, contents.bytes());
        },
        [](Call& later, const Value& payload) { later.reply().bulk(payload.bytes()); });
  }

 private:
  uint8_t type_;
  Value contents_;
};

void render_payload(Call& call, const Outcome& outcome) {
  const auto type = static_cast<uint8_t>(outcome.integer);
  if (outcome.value.size() < kBackgroundBytesMin || !call.may_wait()) {
    return call.reply().bulk(rdb::encode_payload(type, outcome.value.bytes()));
  }
  auto task = std::make_unique<DumpPayloadTask>(type, Value::kept(outcome.value.bytes()));
  DumpPayloadTask& telling = *task;
  call.slot().task = std::move(task);
  telling.begin(call);
}

void render_answer(Call& call, Outcome& outcome) {
  StringQuery question;
  // Decoding cannot fail, because submit_string_query() encoded the query.
  static_cast<void>(decode_string_query(call.slot().key, &question));
  if (call.failed(outcome)) {
    return;
  }
  switch (question.what) {
    case StringQuery::What::kBitfield:
      return render_results(outcome, call);
    case StringQuery::What::kRange:
    case StringQuery::What::kEncoding:
      return outcome.has_value ? call.reply().bulk(outcome.value.bytes()) : call.reply().null();
    case StringQuery::What::kContents:
      return outcome.has_value ? render_payload(call, outcome) : call.reply().null();
    default:
      return call.reply().integer(outcome.integer);
  }
}

}  // namespace

void write_results(const std::vector<BitfieldResult>& results, ReplyWriter& reply) {
  reply.array(results.size());
  for (const BitfieldResult& result : results) {
    if (result) {
      reply.integer(*result);
    } else {
      reply.null();
    }
  }
}

void submit_string_query(Call& call, const StringQuery& question, size_t key_index) {
  call.slot().key = encode_string_query(question);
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

}  // namespace kindred
