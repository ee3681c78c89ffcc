#include "replication/types/outcome_bytes.h"

#include "replication/types/packing.h"

// An encoded outcome is a byte of flags, a byte that lists the sections present, and those sections
// in the order of their bits. A section whose fields have their default values is omitted. The
// events, if any, come last.
namespace kindred::types {

namespace {

namespace outcome_flag {
constexpr uint8_t kSloppy = 1;
constexpr uint8_t kHasValue = 2;
constexpr uint8_t kApplied = 4;
constexpr uint8_t kAnswered = 8;
}  // namespace outcome_flag

namespace outcome_section {
constexpr uint8_t kError = 1;
constexpr uint8_t kShortInteger = 2;
constexpr uint8_t kLongInteger = 4;
constexpr uint8_t kDot = 8;
constexpr uint8_t kContext = 16;
constexpr uint8_t kStateHead = 32;
constexpr uint8_t kSiblings = 64;
constexpr uint8_t kValue = 128;
}  // namespace outcome_section

/// No outcome begins like this, because none has both a short and a long integer.
constexpr std::string_view kReplyWithVersions = "\xff\xff";

uint8_t outcome_flags_of(const Outcome& outcome) {
  return static_cast<uint8_t>((outcome.strict ? 0 : outcome_flag::kSloppy) |
                              (outcome.has_value ? outcome_flag::kHasValue : 0) |
                              (outcome.applied ? outcome_flag::kApplied : 0) |
                              (outcome.is_answered ? outcome_flag::kAnswered : 0) |
                              outcome.effects << effect::kShift);
}

void put_causal_head(std::string* out, const CausalContext& context, const Dot& floor) {
  put(out, floor, static_cast<uint32_t>(context.vector().size()));
  for (const CausalContext::Entry& entry : context.vector()) {
    put(out, entry);
  }
  put(out, static_cast<uint32_t>(context.dots().size()));
  for (const Dot& dot : context.dots()) {
    put(out, dot);
  }
}

void take_causal_head(PackedDecoder& decoder, CausalContext* context, Dot* floor) {
  *floor = decoder.take<Dot>();
  for (auto left = decoder.take<uint32_t>(); left > 0 && decoder.ok(); --left) {
    decoder.expect(context->append_entry(decoder.take<CausalContext::Entry>()));
  }
  for (auto left = decoder.take<uint32_t>(); left > 0 && decoder.ok(); --left) {
    decoder.expect(context->append_dot(decoder.take<Dot>()));
  }
}

constexpr uint8_t kSiblingIsRegister = 1;
constexpr uint8_t kSiblingHasTtlStamp = 2;

void put_outcome_siblings(std::string* out, const Siblings& siblings) {
  put(out, static_cast<uint32_t>(siblings.size()));
  for (const Sibling& sibling : siblings) {
    put(out, sibling.dot, sibling.expire_at_ms, sibling.type,
        static_cast<uint8_t>((sibling.is_register ? kSiblingIsRegister : 0) |
                             (sibling.ttl_stamp != 0 ? kSiblingHasTtlStamp : 0)));
    if (sibling.ttl_stamp != 0) {
      put(out, sibling.ttl_stamp);
    }
    put_bytes(out, sibling.value.bytes());
  }
}

void take_outcome_siblings(PackedDecoder& decoder, State* state) {
  for (auto left = decoder.take<uint32_t>(); left > 0 && decoder.ok(); --left) {
    Sibling& sibling = state->siblings.emplace_back();
    decoder.read(&sibling.dot, &sibling.expire_at_ms, &sibling.type);
    const auto flags = decoder.take<uint8_t>();
    sibling.is_register = (flags & kSiblingIsRegister) != 0;
    sibling.ttl_stamp = (flags & kSiblingHasTtlStamp) != 0 ? decoder.take<Stamp>() : 0;
    sibling.value = Value::borrowed(decoder.take_bytes());
  }
  state->own();
}

}  // namespace

std::string encode_outcome(const Outcome& outcome) {
  constexpr size_t kUsualFieldBytes = 48;
  std::string out;
  out.reserve(kUsualFieldBytes + outcome.value.size() + value_bytes(outcome.state));
  put(&out, outcome_flags_of(outcome));
  uint8_t sections = 0;
  put(&out, sections);
  if (outcome.code != OutcomeCode::kOk || outcome.needed != 0 || outcome.seen != 0 ||
      outcome.unmet != QuorumPart::kResponses) {
    sections |= outcome_section::kError;
    put(&out, outcome.code, outcome.needed, outcome.seen, outcome.unmet);
  }
  if (outcome.integer != static_cast<int16_t>(outcome.integer)) {
    sections |= outcome_section::kLongInteger;
    put(&out, outcome.integer);
  } else if (outcome.integer != 0) {
    sections |= outcome_section::kShortInteger;
    put(&out, static_cast<int16_t>(outcome.integer));
  }
  if (outcome.dot != Dot{}) {
    sections |= outcome_section::kDot;
    put(&out, outcome.dot);
  }
  if (!outcome.context.empty()) {
    sections |= outcome_section::kContext;
    put_causal_head(&out, outcome.context.covered, outcome.context.floor);
  }
  if (!outcome.state.context.empty() || !outcome.state.floor.is_zero()) {
    sections |= outcome_section::kStateHead;
    put_causal_head(&out, outcome.state.context, outcome.state.floor);
  }
  if (!outcome.state.siblings.empty()) {
    sections |= outcome_section::kSiblings;
    put_outcome_siblings(&out, outcome.state.siblings);
  }
  if (outcome.value.size() != 0) {
    sections |= outcome_section::kValue;
    put_bytes(&out, outcome.value.bytes());
  }
  if (outcome.events != 0) {
    put(&out, outcome.events);
  }
  out[1] = static_cast<char>(sections);
  return out;
}

bool decode_outcome(std::string_view bytes, Outcome* outcome) {
  PackedDecoder decoder(bytes);
  const auto flags = decoder.take<uint8_t>();
  const auto has = [sections = decoder.take<uint8_t>()](uint8_t section) {
    return (sections & section) != 0;
  };
  *outcome = Outcome{};
  outcome->strict = (flags & outcome_flag::kSloppy) == 0;
  outcome->has_value = (flags & outcome_flag::kHasValue) != 0;
  outcome->applied = (flags & outcome_flag::kApplied) != 0;
  outcome->is_answered = (flags & outcome_flag::kAnswered) != 0;
  outcome->effects = flags >> effect::kShift;
  if (has(outcome_section::kError)) {
    decoder.read(&outcome->code, &outcome->needed, &outcome->seen, &outcome->unmet);
    decoder.expect(outcome->code <= OutcomeCode::kDamaged &&
                   outcome->unmet <= QuorumPart::kDurable);
  }
  if (has(outcome_section::kShortInteger)) {
    outcome->integer = decoder.take<int16_t>();
  }
  if (has(outcome_section::kLongInteger)) {
    outcome->integer = decoder.take<int64_t>();
  }
  if (has(outcome_section::kDot)) {
    outcome->dot = decoder.take<Dot>();
  }
  if (has(outcome_section::kContext)) {
    take_causal_head(decoder, &outcome->context.covered, &outcome->context.floor);
  }
  if (has(outcome_section::kStateHead)) {
    take_causal_head(decoder, &outcome->state.context, &outcome->state.floor);
  }
  if (has(outcome_section::kSiblings)) {
    take_outcome_siblings(decoder, &outcome->state);
  }
  if (has(outcome_section::kValue)) {
    outcome->value = Value::copied(decoder.take_bytes());
  }
  if (!decoder.at_end()) {
    decoder.read(&outcome->events);
    decoder.expect(outcome->events != 0);
  }
  return decoder.ok() && decoder.at_end();
}

std::string encode_logged_reply(const Outcome& outcome, std::span<const KeyVersion> versions) {
  if (versions.empty()) {
    return encode_outcome(outcome);
  }
  std::string out(kReplyWithVersions);
  put_bytes(&out, encode_outcome(outcome));
  for (const KeyVersion& version : versions) {
    const KeyRef key = version.key.ref();
    put(&out, key.hash, key.slot);
    put_bytes(&out, key.key);
    put_causal_head(&out, version.context, Dot{});
  }
  return out;
}

bool decode_logged_reply(std::string_view bytes, Outcome* outcome,
                         std::vector<KeyVersion>* versions) {
  if (!bytes.starts_with(kReplyWithVersions)) {
    return decode_outcome(bytes, outcome);
  }
  PackedDecoder decoder(bytes.substr(kReplyWithVersions.size()));
  decoder.expect(decode_outcome(decoder.take_bytes(), outcome));
  while (decoder.ok() && !decoder.at_end()) {
    KeyRef key;
    decoder.read(&key.hash, &key.slot);
    key.key = decoder.take_bytes();
    decoder.expect(key.slot < kSlotCount);
    versions->push_back({KeyHolder(key)});
    Dot floor;
    take_causal_head(decoder, &versions->back().context, &floor);
  }
  return decoder.ok();
}

}  // namespace kindred::types
