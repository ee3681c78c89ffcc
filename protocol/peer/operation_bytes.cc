#include "protocol/peer/operation_bytes.h"

#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/record/client_context.h"
#include "protocol/record/key.h"
#include "protocol/record/state_bytes.h"

namespace kindred::peer {

namespace {

// An upper bound on the total size of the numeric fields and length prefixes in an encoded
// Operation or Outcome.
constexpr size_t kScalarBytesMax = 80;
// The fixed part of an encoded ReplicaReport: the node id, the flags and the length of the key's
// state.
constexpr size_t kReportBytes = 8 + 1 + 4;
// Disables the limit on the number of entries in a causal context, which applies only to clients.
// Between nodes, the message size is the only bound.
constexpr size_t kNoLimit = SIZE_MAX;

// Writes a key's state with a four-byte length prefix, which is filled in afterwards.
char* store_sized_state(char* to, const State& state) {
  char* const begin = to + sizeof(uint32_t);
  char* const end = state.never_written() ? begin : record::store_state(begin, state);
  record::store_le(to, static_cast<uint32_t>(end - begin));
  return end;
}

char* store_report(char* to, const ReplicaReport& report) {
  to = record::store_le(to, report.node);
  to = record::store_le(to,
                        static_cast<uint8_t>((report.up ? report_flag::kUp : 0) |
                                             (report.answered ? report_flag::kAnswered : 0) |
                                             (report.is_bootstrapped ? report_flag::kWhole : 0)));
  return store_sized_state(to, report.state);
}

bool read_sized_state(record::ByteReader& reader, State* state) {
  const std::string_view bytes = reader.raw(reader.u32());
  if (bytes.empty()) {
    *state = State{};
    return reader.ok();
  }
  return record::load_state(bytes, state);
}

bool read_report(record::ByteReader& reader, ReplicaReport* report) {
  report->node = reader.u64();
  const uint8_t flags = read_flag_byte(reader, report_flag::kAll);
  report->up = (flags & report_flag::kUp) != 0;
  report->answered = (flags & report_flag::kAnswered) != 0;
  report->is_bootstrapped = (flags & report_flag::kWhole) != 0;
  return read_sized_state(reader, &report->state);
}

}  // namespace

size_t operation_bytes_max(const Operation& operation) {
  return kScalarBytesMax + record::client_context_bytes_max(operation.context) +
         operation.key.key.size() + operation.value.size();
}

char* store_operation(char* to, const Operation& operation) {
  to = store_enum(to, operation.kind);
  to = store_enum(to, operation.modification);
  to = record::store_le(to, operation.flags);
  to = record::store_le(to, operation.tag);
  to = record::store_le(to, operation.quorum.r);
  to = record::store_le(to, operation.quorum.w);
  to = record::store_le(to, operation.quorum.dw);
  to = record::store_le(to, operation.quorum.pr);
  to = record::store_le(to, operation.quorum.pw);
  to = record::store_le(to, operation.quorum.timeout_ms);
  to = record::store_le(to, operation.expire_at_ms);
  to = record::store_le(to, operation.integer);
  to = record::store_client_context(to, operation.context);
  to = store_sized(to, operation.key.key);
  return record::store_payload(to, operation.value.bytes());
}

bool load_operation(record::ByteReader& body, const KeyPartitions& partitions,
                    Operation* operation) {
  operation->kind = read_enum(body, OpKind::kRead, OpKind::kWaitForReplicas);
  operation->modification =
      read_enum(body, Modification::kNone, Modification::kRemoveExpiredFields);
  operation->flags = body.u16();
  operation->tag = body.u32();
  operation->quorum.r = body.u8();
  operation->quorum.w = body.u8();
  operation->quorum.dw = body.u8();
  operation->quorum.pr = body.u8();
  operation->quorum.pw = body.u8();
  operation->quorum.timeout_ms = body.u32();
  operation->expire_at_ms = body.u64();
  operation->integer = static_cast<int64_t>(body.u64());
  if (!record::load_client_context(body, kNoLimit, &operation->context)) {
    return false;
  }
  operation->key = record::make_key(body.sized(), partitions);
  operation->value = Value::borrowed(body.rest());
  return body.complete();
}

size_t outcome_bytes_max(const Outcome& outcome) {
  size_t size = record::client_context_bytes_max(outcome.context) +
                record::state_bytes_max(outcome.state) + kScalarBytesMax + outcome.value.size();
  for (const ReplicaReport& report : outcome.replicas) {
    size += kReportBytes + record::state_bytes_max(report.state);
  }
  return size;
}

char* store_outcome(char* to, const Outcome& outcome) {
  to = store_enum(to, outcome.code);
  to = record::store_le(to, outcome.needed);
  to = record::store_le(to, outcome.seen);
  to = store_enum(to, outcome.unmet);
  to = record::store_le(to,
                        static_cast<uint8_t>((outcome.strict ? outcome_flag::kStrict : 0) |
                                             (outcome.has_value ? outcome_flag::kHasValue : 0) |
                                             (outcome.applied ? outcome_flag::kApplied : 0) |
                                             (outcome.is_answered ? outcome_flag::kAnswered : 0) |
                                             outcome.effects << effect::kShift));
  to = record::store_varint(to, outcome.events);
  to = record::store_le(to, outcome.integer);
  to = record::store_dot(to, outcome.dot);
  to = record::store_le(to, outcome.epoch);
  to = record::store_varint(to, outcome.read_ms);
  to = record::store_le(to, static_cast<uint8_t>(outcome.needs_confirmation));
  to = record::store_client_context(to, outcome.context);
  to = store_sized_payload(to, outcome.value.bytes());
  to = store_sized_state(to, outcome.state);
  to = record::store_varint(to, outcome.replicas.size());
  for (const ReplicaReport& report : outcome.replicas) {
    to = store_report(to, report);
  }
  return to;
}

bool load_outcome(record::ByteReader& body, Outcome* outcome) {
  outcome->code = read_enum(body, OutcomeCode::kOk, OutcomeCode::kDamaged);
  outcome->needed = body.u8();
  outcome->seen = body.u8();
  outcome->unmet = read_enum(body, QuorumPart::kResponses, QuorumPart::kDurable);
  const uint8_t flags = body.u8();
  outcome->effects = flags >> effect::kShift;
  outcome->strict = (flags & outcome_flag::kStrict) != 0;
  outcome->has_value = (flags & outcome_flag::kHasValue) != 0;
  outcome->applied = (flags & outcome_flag::kApplied) != 0;
  outcome->is_answered = (flags & outcome_flag::kAnswered) != 0;
  outcome->events = body.varint();
  outcome->integer = static_cast<int64_t>(body.u64());
  outcome->dot = record::load_dot(body);
  outcome->epoch = body.u64();
  outcome->read_ms = body.varint();
  outcome->needs_confirmation = body.boolean();
  outcome->replicas.clear();
  if (!record::load_client_context(body, kNoLimit, &outcome->context)) {
    return false;
  }
  outcome->value = Value::borrowed(body.sized());
  if (!read_sized_state(body, &outcome->state)) {
    return false;
  }
  const size_t report_count = body.count(kReportBytes, kReplicaReportsMax);
  for (size_t i = 0; i < report_count; ++i) {
    if (!read_report(body, &outcome->replicas.emplace_back())) {
      return false;
    }
  }
  return body.ok() && outcome->code != OutcomeCode::kKeyMigrating;
}

}  // namespace kindred::peer
