#include "protocol/record/state_bytes.h"

#include <algorithm>
#include <cstdint>

#include "protocol/record/zero_copy_scope.h"
#include "replication/base/assert.h"
#include "replication/base/bytes.h"

namespace kindred::record {

namespace {

constexpr uint8_t kFormat = 1;
// The format of hints (writes held for an unreachable replica): the number of a tombstone cleanup
// round as a u64, followed by the state in format 1.
constexpr uint8_t kFormatWithRound = 2;
constexpr size_t kRoundBytes = 1 + sizeof(uint64_t);

// The second byte of an encoded state, called its shape, describes what follows:
// - Bits 0-2: the number of version vector entries.
// - Bit 3: set if the causal context also lists individual dots (write ids).
// - Bits 4-5: the number of siblings (current versions).
// - Bits 6-7: a FloorEncoding.
// If all bits of a count are set, the rest of the count follows as a varint.
constexpr unsigned kManyEntries = 7;
constexpr unsigned kHasDots = 1U << 3;
constexpr unsigned kSiblingsShift = 4;
constexpr unsigned kManySiblings = 3;
constexpr unsigned kFloorShift = 6;

// The ways to encode `State::floor`, the id of the newest last-writer-wins write to the key. The
// canonical encoding uses the first way that applies.
enum class FloorEncoding : uint8_t { kNone = 0, kLastSibling, kReference, kExplicit };

// Each encoded version (sibling) starts with a byte that has these flags in its lower four bits and
// `Reference::index` in its upper four bits.
constexpr unsigned kIsRegister = 1U << 0;
constexpr unsigned kHasExpiry = 1U << 1;
constexpr unsigned kHasType = 1U << 2;  // A string has it only if its `ttl_stamp` follows the type.
constexpr unsigned kIsOlder = 1U << 3;
constexpr unsigned kIndexShift = 4;
/// The stored type of an expiry marker whose `ttl_stamp` follows.
constexpr uint8_t kTypeStampedMarker = 0xfd;
constexpr unsigned kLargeIndex = 15;

// The header bits of the state that a plain SET produces: a short version vector and a single
// string value, which is the newest write and has no TTL. This state is by far the most common, so
// it has a fast path. All other input, including corrupt input, is handled by the general code.
constexpr unsigned kPlainShape =
    (1U << kSiblingsShift) | (static_cast<unsigned>(FloorEncoding::kLastSibling) << kFloorShift);
constexpr unsigned kHeadFlags = (1U << kIndexShift) - 1;

constexpr size_t kSiblingHeadBytesMax = 1 + kVarintBytesMax + 1 + 8 + 8 + 8 + kVarintBytesMax;
constexpr size_t kFixedBytesMax =
    kRoundBytes + 2 + 3 * kVarintBytesMax + kDotBytes + kVarintBytesMax;

// A compact encoding of a dot (a writer id and timestamp that identify a write) as an index into
// the causal context. Version vector entries are counted first, then individual dots. If `is_older`
// is set, the dot has that entry's writer but an earlier timestamp, which is stored separately.
struct Reference {
  size_t index = 0;
  bool is_older = false;
};

bool find_reference(const CausalContext& context, const Dot& dot, Reference* reference) {
  const auto vector = context.vector();
  for (size_t i = 0; i < vector.size() && vector[i].actor <= dot.actor; ++i) {
    if (vector[i].actor == dot.actor && dot.stamp <= vector[i].stamp) {
      *reference = {i, dot.stamp < vector[i].stamp};
      return true;
    }
  }
  const auto dots = context.dots();
  const auto found = std::lower_bound(dots.begin(), dots.end(), dot);
  if (found == dots.end() || *found != dot) {
    return false;
  }
  *reference = {vector.size() + static_cast<size_t>(found - dots.begin()), false};
  return true;
}

// Looks up the dot (write id) at `index` in the causal context. If `is_older` is set, the dot's
// timestamp is read from `reader` instead. Returns false if the index or the timestamp is invalid.
bool resolve(ByteReader& reader, const CausalContext& context, uint64_t index, bool is_older,
             Dot* dot) {
  const auto vector = context.vector();
  if (index < vector.size()) {
    const CausalContext::Entry& entry = vector[index];
    dot->actor = entry.actor;
    dot->stamp = is_older ? reader.u64() : entry.stamp;
    return !is_older || (dot->stamp != 0 && dot->stamp < entry.stamp);
  }
  const auto dots = context.dots();
  index -= vector.size();
  if (is_older || index >= dots.size()) {
    return false;
  }
  *dot = dots[index];
  return true;
}

FloorEncoding choose_floor_encoding(const State& state, Reference* reference) {
  if (state.floor.is_zero()) {
    return FloorEncoding::kNone;
  }
  if (!state.siblings.empty() && state.siblings.back().dot == state.floor) {
    return FloorEncoding::kLastSibling;
  }
  return find_reference(state.context, state.floor, reference) ? FloorEncoding::kReference
                                                               : FloorEncoding::kExplicit;
}

char* store_floor(char* to, const State& state, FloorEncoding encoding,
                  const Reference& reference) {
  if (encoding == FloorEncoding::kExplicit) {
    return store_dot(to, state.floor);
  }
  if (encoding == FloorEncoding::kReference) {
    to = store_varint(to, (reference.index << 1) | (reference.is_older ? 1 : 0));
    return reference.is_older ? store_le(to, state.floor.stamp) : to;
  }
  return to;
}

char* store_sibling_head(char* to, const CausalContext& context, const Sibling& sibling) {
  Reference reference;
  const bool is_covered = find_reference(context, sibling.dot, &reference);
  KINDRED_ASSERT(is_covered, "A key's causal context covers each of its versions.");
  const size_t index_bits = std::min<size_t>(reference.index, kLargeIndex);
  const bool has_ttl_stamp =
      sibling.ttl_stamp != 0 && (sibling.type == kTypeString || sibling.type == kTypeExpiryMarker);
  const bool has_type = sibling.type != kTypeString || has_ttl_stamp;
  *to++ =
      static_cast<char>((sibling.is_register ? kIsRegister : 0) |
                        (sibling.expire_at_ms != 0 ? kHasExpiry : 0) | (has_type ? kHasType : 0) |
                        (reference.is_older ? kIsOlder : 0) | (index_bits << kIndexShift));
  if (index_bits == kLargeIndex) {
    to = store_varint(to, reference.index - kLargeIndex);
  }
  if (reference.is_older) {
    to = store_le(to, sibling.dot.stamp);
  }
  if (has_type) {
    *to++ = static_cast<char>(has_ttl_stamp && sibling.type != kTypeString ? kTypeStampedMarker
                                                                           : sibling.type);
  }
  if (has_ttl_stamp) {
    to = store_le(to, sibling.ttl_stamp);
  }
  return sibling.expire_at_ms != 0 ? store_le(to, sibling.expire_at_ms) : to;
}

// Decodes a state in one pass, stopping at the first error.
class StateLoader {
 public:
  StateLoader(std::string_view bytes, State* state) : reader_(bytes), state_(*state) {}

  bool load() {
    const uint8_t format = reader_.u8();
    shape_ = reader_.u8();
    const uint64_t entry_count = number(shape_ & kManyEntries, kManyEntries);
    const uint64_t dot_count = (shape_ & kHasDots) != 0 ? number(1, 1) : 0;
    const uint64_t sibling_count =
        number((shape_ >> kSiblingsShift) & kManySiblings, kManySiblings);
    return reader_.ok() && format == kFormat && (entry_count != 0 || dot_count != 0) &&
           load_causal_context(reader_, entry_count, dot_count, &state_.context) && load_floor() &&
           load_siblings(sibling_count) && reader_.complete() && is_floor_canonical();
  }

 private:
  // Returns the number packed in `bits`, plus a following varint if `bits` has its maximum value
  // `many`.
  uint64_t number(unsigned bits, unsigned many) {
    if (bits < many) {
      return bits;
    }
    const uint64_t above = reader_.varint();
    if (above > UINT32_MAX) {
      reader_.fail();
      return 0;
    }
    return above + many;
  }

  FloorEncoding floor_encoding() const { return static_cast<FloorEncoding>(shape_ >> kFloorShift); }

  bool load_floor() {
    state_.floor = Dot{};
    if (floor_encoding() == FloorEncoding::kExplicit) {
      state_.floor = load_dot(reader_);
      return state_.floor.actor != 0 && state_.floor.stamp != 0;
    }
    if (floor_encoding() == FloorEncoding::kReference) {
      const uint64_t reference = reader_.varint();
      return resolve(reader_, state_.context, reference >> 1, (reference & 1) != 0, &state_.floor);
    }
    return true;
  }

  bool load_siblings(uint64_t count) {
    state_.siblings.clear();
    // Bounds the allocation by the input size, in case the count is corrupt.
    constexpr size_t kSiblingBytesMin = 2;
    state_.siblings.reserve(std::min<uint64_t>(count, reader_.remaining() / kSiblingBytesMin + 1));
    for (uint64_t i = 0; i < count; ++i) {
      // Read the header byte first, so that truncated input fails before another version is
      // allocated.
      const unsigned head = reader_.u8();
      if (!reader_.ok() || !load_sibling(head, i + 1 == count, &state_.siblings.emplace_back())) {
        return false;
      }
      if (i > 0 && state_.siblings[i - 1].dot >= state_.siblings[i].dot) {
        return false;
      }
    }
    return true;
  }

  bool load_sibling(unsigned head, bool is_last, Sibling* sibling) {
    const uint64_t index = number(head >> kIndexShift, kLargeIndex);
    if (!resolve(reader_, state_.context, index, (head & kIsOlder) != 0, &sibling->dot)) {
      return false;
    }
    sibling->is_register = (head & kIsRegister) != 0;
    if ((head & kHasType) != 0) {
      sibling->type = reader_.u8();
      if (sibling->type == kTypeString || sibling->type == kTypeStampedMarker) {
        sibling->type = sibling->type == kTypeString ? kTypeString : kTypeExpiryMarker;
        sibling->ttl_stamp = reader_.u64();
        if (sibling->ttl_stamp == 0) {
          return false;
        }
      }
    }
    if ((head & kHasExpiry) != 0) {
      sibling->expire_at_ms = reader_.u64();
    }
    sibling->value = Value::borrowed(is_last ? reader_.rest() : reader_.sized());
    return reader_.ok() &&
           ((head & kHasType) != 0) == (sibling->type != 0 || sibling->ttl_stamp != 0) &&
           ((head & kHasExpiry) != 0) == (sibling->expire_at_ms != 0);
  }

  // Finishes decoding and validates `State::floor`, the id of the newest last-writer-wins write.
  // Returns false if the encoder would have stored it differently, or if the state still has an
  // older last-writer-wins value, which a merge would have discarded.
  bool is_floor_canonical() {
    if (floor_encoding() == FloorEncoding::kLastSibling) {
      if (state_.siblings.empty()) {
        return false;
      }
      state_.floor = state_.siblings.back().dot;
    }
    Reference unused;
    return choose_floor_encoding(state_, &unused) == floor_encoding() &&
           std::none_of(state_.siblings.begin(), state_.siblings.end(),
                        [&](const Sibling& sibling) {
                          return sibling.is_register && sibling.dot < state_.floor;
                        });
  }

  ByteReader reader_;
  State& state_;
  unsigned shape_ = 0;
};

bool has_round(std::string_view bytes) {
  return bytes.size() > kRoundBytes && static_cast<uint8_t>(bytes[0]) == kFormatWithRound;
}

CausalContext::Entry load_entry(const char* from) {
  return {load_le<ActorId>(from), load_le<Stamp>(from + sizeof(ActorId))};
}

bool load_plain_register(std::string_view bytes, State* state) {
  if (bytes.size() < 2 || static_cast<uint8_t>(bytes[0]) != kFormat) {
    return false;
  }
  const char* const entries = bytes.data() + 2;
  const unsigned shape = static_cast<uint8_t>(bytes[1]);
  const size_t entry_count = shape & kManyEntries;
  const size_t head_at = 2 + entry_count * kDotBytes;
  if ((shape & ~kManyEntries) != kPlainShape || entry_count == kManyEntries ||
      bytes.size() <= head_at) {
    return false;
  }
  const unsigned head = static_cast<uint8_t>(bytes[head_at]);
  const size_t index = head >> kIndexShift;
  if ((head & kHeadFlags) != kIsRegister || index >= entry_count ||
      !state->context.assign_entries(
          entry_count, [entries](size_t i) { return load_entry(entries + i * kDotBytes); })) {
    return false;
  }
  const CausalContext::Entry entry = load_entry(entries + index * kDotBytes);
  state->floor = Dot{entry.stamp, entry.actor};
  state->siblings.clear();
  Sibling& sibling = state->siblings.emplace_back();
  sibling.dot = state->floor;
  sibling.is_register = true;
  sibling.value = Value::borrowed(bytes.substr(head_at + 1));
  return true;
}

// Encodes the state that a plain SET produces (see kPlainShape) on a fast path. Returns the end
// pointer, or null for any other state.
char* store_plain_register(char* to, const State& state) {
  const auto entries = state.context.vector();
  if (state.siblings.size() != 1 || entries.size() >= kManyEntries ||
      !state.context.dots().empty()) {
    return nullptr;
  }
  const Sibling& sibling = state.siblings[0];
  const CausalContext::Entry own{sibling.dot.actor, sibling.dot.stamp};
  const auto index =
      static_cast<size_t>(std::find(entries.begin(), entries.end(), own) - entries.begin());
  if (!sibling.is_register || sibling.expire_at_ms != 0 || sibling.type != kTypeString ||
      sibling.ttl_stamp != 0 || sibling.dot != state.floor || index == entries.size()) {
    return nullptr;
  }
  *to++ = static_cast<char>(kFormat);
  *to++ = static_cast<char>(kPlainShape | entries.size());
  to = store_causal_context(to, state.context);
  *to++ = static_cast<char>(kIsRegister | (index << kIndexShift));
  return store_payload(to, sibling.value.bytes());
}

char* store_any_state(char* to, const State& state) {
  const size_t entry_count = state.context.vector().size();
  const size_t dot_count = state.context.dots().size();
  const size_t sibling_count = state.siblings.size();
  KINDRED_ASSERT(entry_count + dot_count != 0, "A key that was written has a causal context.");
  Reference floor_reference;
  const FloorEncoding floor_encoding = choose_floor_encoding(state, &floor_reference);
  *to++ = static_cast<char>(kFormat);
  *to++ = static_cast<char>(std::min<size_t>(entry_count, kManyEntries) |
                            (dot_count != 0 ? kHasDots : 0) |
                            (std::min<size_t>(sibling_count, kManySiblings) << kSiblingsShift) |
                            (static_cast<unsigned>(floor_encoding) << kFloorShift));
  if (entry_count >= kManyEntries) {
    to = store_varint(to, entry_count - kManyEntries);
  }
  if (dot_count != 0) {
    to = store_varint(to, dot_count - 1);
  }
  if (sibling_count >= kManySiblings) {
    to = store_varint(to, sibling_count - kManySiblings);
  }
  to = store_causal_context(to, state.context);
  to = store_floor(to, state, floor_encoding, floor_reference);
  for (const Sibling& sibling : state.siblings) {
    to = store_sibling_head(to, state.context, sibling);
    if (&sibling != &state.siblings.back()) {
      to = store_varint(to, sibling.value.size());
    }
    to = store_payload(to, sibling.value.bytes());
  }
  return to;
}

}  // namespace

size_t state_bytes_max(const State& state) {
  size_t size =
      kFixedBytesMax + kDotBytes * (state.context.vector().size() + state.context.dots().size());
  for (const Sibling& sibling : state.siblings) {
    size += kSiblingHeadBytesMax + sibling.value.size();
  }
  return size;
}

char* store_state(char* to, const State& state) {
  if (state.round != 0) {
    *to++ = static_cast<char>(kFormatWithRound);
    to = store_le(to, state.round);
  }
  char* const end = store_plain_register(to, state);
  return end != nullptr ? end : store_any_state(to, state);
}

std::string_view state_without_round(std::string_view bytes) {
  return bytes.substr(has_round(bytes) ? kRoundBytes : 0);
}

bool load_state(std::string_view bytes, State* state) {
  uint64_t round = 0;
  if (has_round(bytes)) {
    round = load_le<uint64_t>(bytes.data() + 1);
    bytes.remove_prefix(kRoundBytes);
    if (round == 0) {
      return false;
    }
  }
  state->round = round;
  return load_plain_register(bytes, state) || StateLoader(bytes, state).load();
}

size_t client_context_bytes_max(const ClientContext& context) {
  const size_t entries = context.covered.vector().size() + context.covered.dots().size();
  return 2 * kVarintBytesMax + kDotBytes * (entries + 1);
}

char* store_client_context(char* to, const ClientContext& context) {
  const bool has_floor = !context.floor.is_zero();
  to = store_varint(to, context.covered.vector().size());
  to = store_varint(to, (context.covered.dots().size() << 1) | (has_floor ? 1 : 0));
  to = store_causal_context(to, context.covered);
  return has_floor ? store_dot(to, context.floor) : to;
}

bool load_client_context(ByteReader& reader, size_t entries_max, ClientContext* context) {
  context->floor = Dot{};
  const uint64_t entry_count = reader.varint();
  const uint64_t dots_and_floor = reader.varint();
  const uint64_t dot_count = dots_and_floor >> 1;
  if (entry_count > entries_max || dot_count > entries_max - entry_count ||
      !load_causal_context(reader, entry_count, dot_count, &context->covered)) {
    reader.fail();
    return false;
  }
  if ((dots_and_floor & 1) != 0) {
    context->floor = load_dot(reader);
    if (context->floor.stamp == 0 || context->floor.actor == 0) {
      reader.fail();
    }
  }
  return reader.ok();
}

char* store_causal_context(char* to, const CausalContext& context) {
  for (const CausalContext::Entry& entry : context.vector()) {
    to = store_le(to, entry.actor);
    to = store_le(to, entry.stamp);
  }
  for (const Dot& dot : context.dots()) {
    to = store_dot(to, dot);
  }
  return to;
}

bool load_causal_context(ByteReader& reader, size_t entry_count, size_t dot_count,
                         CausalContext* context) {
  context->clear();
  const size_t elements_max = reader.remaining() / kDotBytes;
  if (entry_count > elements_max || dot_count > elements_max - entry_count) {
    reader.fail();
    return false;
  }
  const char* at = reader.raw((entry_count + dot_count) * kDotBytes).data();
  bool is_valid = reader.ok();
  for (size_t i = 0; i < entry_count && is_valid; ++i, at += kDotBytes) {
    is_valid = context->append_entry({load_le<ActorId>(at), load_le<Stamp>(at + sizeof(ActorId))});
  }
  for (size_t i = 0; i < dot_count && is_valid; ++i, at += kDotBytes) {
    is_valid = context->append_dot({load_le<Stamp>(at), load_le<ActorId>(at + sizeof(Stamp))});
  }
  if (!is_valid) {
    reader.fail();
  }
  return is_valid;
}

}  // namespace kindred::record
