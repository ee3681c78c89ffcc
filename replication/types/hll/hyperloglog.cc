#include "replication/types/hll/hyperloglog.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numbers>

#include "replication/causal/write.h"
#include "replication/types/data_type.h"

namespace kindred::types {

namespace {

// The Redis format is "HYLL", an encoding byte, three zero bytes, the cached count and the
// registers. The count has 8 little-endian bytes, and its top bit is set if it is stale.
constexpr std::string_view kHyperLogLogMagic = "HYLL";
constexpr size_t kEncodingAt = 4;
constexpr size_t kCountAt = 8;
constexpr size_t kPayloadHeadBytes = 16;
constexpr uint8_t kDense = 0;
constexpr uint8_t kSparse = 1;
constexpr uint64_t kCountIsStale = uint64_t{1} << 63;

constexpr unsigned kIndexBits = 14;
constexpr unsigned kRunBits = 64 - kIndexBits;
constexpr unsigned kRegisterBits = 6;
constexpr size_t kDenseBytes = HyperLogLog::kRegisters * kRegisterBits / 8;

// The sparse encoding has three kinds of runs:
// - 00llllll is l + 1 zero registers.
// - 01llllll llllllll is l + 1 zero registers, up to 16,384.
// - 1vvvvvll is l + 1 registers with the value v + 1.
constexpr uint8_t kLongZeros = 0x40;
constexpr uint8_t kValues = 0x80;
constexpr size_t kZerosMax = 64;
constexpr size_t kValuesMax = 4;
constexpr uint8_t kSparseValueMax = 32;
/// A HyperLogLog whose sparse encoding would exceed this size uses the dense encoding
/// (hll-sparse-max-bytes in Redis).
constexpr size_t kSparseBytesMax = 3000;

/// MurmurHash64A (Austin Appleby, public domain) with the seed that Redis uses.
uint64_t hash_of(std::string_view bytes) {
  constexpr uint64_t kSeed = 0xadc83b19ULL;
  constexpr uint64_t kFactor = 0xc6a4a7935bd1e995ULL;
  constexpr unsigned kShift = 47;
  uint64_t hash = kSeed ^ (bytes.size() * kFactor);
  for (; bytes.size() >= sizeof(uint64_t); bytes.remove_prefix(sizeof(uint64_t))) {
    uint64_t block = 0;
    std::memcpy(&block, bytes.data(), sizeof block);
    block *= kFactor;
    block ^= block >> kShift;
    hash = (hash ^ block * kFactor) * kFactor;
  }
  if (!bytes.empty()) {
    uint64_t rest = 0;
    std::memcpy(&rest, bytes.data(), bytes.size());
    hash = (hash ^ rest) * kFactor;
  }
  hash = (hash ^ hash >> kShift) * kFactor;
  return hash ^ hash >> kShift;
}

std::string head(uint8_t encoding) {
  std::string bytes(kHyperLogLogMagic);
  bytes.push_back(static_cast<char>(encoding));
  bytes.resize(kPayloadHeadBytes, '\0');
  std::memcpy(&bytes[kCountAt], &kCountIsStale, sizeof kCountIsStale);
  return bytes;
}

void put_run(std::string* bytes, uint8_t value, size_t length) {
  const auto put = [bytes](size_t byte) { bytes->push_back(static_cast<char>(byte)); };
  if (value == 0 && length > kZerosMax) {
    put(kLongZeros | (length - 1) >> 8);
    put((length - 1) & 0xff);
  } else if (value == 0) {
    put(length - 1);
  } else {
    for (; length > 0; length -= std::min(length, kValuesMax)) {
      put(kValues | (value - size_t{1}) << 2 | (std::min(length, kValuesMax) - 1));
    }
  }
}

// sigma() and tau() are from algorithm 6 of O. Ertl, "New cardinality estimation algorithms for
// HyperLogLog sketches" (arXiv:1702.01284).

double sigma(double x) {
  if (x == 1) {
    return std::numeric_limits<double>::infinity();
  }
  double factor = 1;
  double sum = x;
  for (double before = -1; before != sum;) {
    before = sum;
    x *= x;
    sum += x * factor;
    factor += factor;
  }
  return sum;
}

double tau(double x) {
  if (x == 0 || x == 1) {
    return 0;
  }
  double factor = 1;
  double sum = 1 - x;
  for (double before = -1; before != sum;) {
    before = sum;
    x = std::sqrt(x);
    factor *= 0.5;
    sum -= (1 - x) * (1 - x) * factor;
  }
  return sum / 3;
}

/// A predicate that matches the unexpired versions of a key that hold a HyperLogLog.
class IsLiveHyperLogLog {
 public:
  IsLiveHyperLogLog(const State& state, uint64_t now_ms) : expiry_(state), now_ms_(now_ms) {}
  bool operator()(const Sibling& sibling) const {
    return (sibling.type == kTypeHyperLogLog ||
            (sibling.type == kTypeString && HyperLogLog::is_payload(sibling.value.bytes()))) &&
           expiry_.is_alive(sibling, now_ms_);
  }

 private:
  ExpiryTimes expiry_;
  uint64_t now_ms_;
};

/// Replaces the versions that are newer than `last_kept` with `log`.
void replace_hyperloglogs(const HyperLogLog& log, const Dot& last_kept,
                          const IsLiveHyperLogLog& is_counted, ElementEditor& editor) {
  for (const Sibling& sibling : editor.state().siblings) {
    if (sibling.dot > last_kept && is_counted(sibling)) {
      editor.erase_version(sibling);
    }
  }
  editor.add(new_element(kTypeHyperLogLog, {log.payload(), {}}));
}

/// Stores a PFADD without rewriting the key's oldest versions, because their registers would then
/// survive a concurrent DEL at another site. Returns false if it is time to combine all versions.
bool add_as_own_version(Names elements, ElementEditor& editor, uint64_t now_ms,
                        OtherSites other_sites) {
  constexpr size_t kKeptVersions = 8;
  constexpr uint64_t kKeptMs = 60'000;
  const State& state = editor.state();
  const IsLiveHyperLogLog is_counted(state, now_ms);
  HyperLogLog added;
  size_t versions = 0;
  Dot last_kept;
  for (const Sibling& sibling : state.siblings) {
    if (!is_counted(sibling)) {
      continue;
    }
    if (++versions <= kKeptVersions) {
      last_kept = sibling.dot;
    } else {
      static_cast<void>(added.merge(sibling.value.bytes()));  // The caller has validated it.
    }
  }
  if (versions > kKeptVersions && other_sites == OtherSites::kReachable &&
      stamp_unix_ms(last_kept.stamp) + kKeptMs < now_ms) {
    return false;
  }
  for (const std::string_view argument : elements) {
    added.add(argument);
  }
  replace_hyperloglogs(added, last_kept, is_counted, editor);
  return true;
}

}  // namespace

bool HyperLogLog::is_payload(std::string_view bytes) {
  if (bytes.size() < kPayloadHeadBytes || !bytes.starts_with(kHyperLogLogMagic)) {
    return false;
  }
  const auto encoding = static_cast<uint8_t>(bytes[kEncodingAt]);
  return encoding == kSparse ||
         (encoding == kDense && bytes.size() == kPayloadHeadBytes + kDenseBytes);
}

bool HyperLogLog::is_dense_payload(std::string_view bytes) {
  return is_payload(bytes) && bytes[kEncodingAt] == static_cast<char>(kDense);
}

bool HyperLogLog::add(std::string_view element) {
  const uint64_t hash = hash_of(element);
  uint8_t& register_value = registers_[hash & (kRegisters - 1)];
  const auto run =
      static_cast<uint8_t>(1 + std::countr_zero(hash >> kIndexBits | uint64_t{1} << kRunBits));
  const bool is_higher = run > register_value;
  register_value = std::max(register_value, run);
  return is_higher;
}

bool HyperLogLog::merge(std::string_view payload) {
  if (!is_payload(payload)) {
    return false;
  }
  const std::string_view registers = payload.substr(kPayloadHeadBytes);
  if (!is_dense_payload(payload)) {
    return merge_sparse(registers);
  }
  merge_dense(registers);
  return true;
}

bool HyperLogLog::merge_sparse(std::string_view runs) {
  size_t index = 0;
  for (size_t i = 0; i < runs.size(); ++i) {
    const auto byte = static_cast<uint8_t>(runs[i]);
    size_t length = size_t{1} + (byte & 0x3fU);
    uint8_t value = 0;
    if ((byte & kValues) != 0) {
      length = size_t{1} + (byte & 3U);
      value = static_cast<uint8_t>(1 + (byte >> 2 & 31U));
    } else if ((byte & kLongZeros) != 0) {
      if (++i == runs.size()) {
        return false;
      }
      length = 1 + (size_t{byte & 0x3fU} << 8 | static_cast<uint8_t>(runs[i]));
    }
    if (length > kRegisters - index) {
      return false;
    }
    for (; length > 0; --length, ++index) {
      registers_[index] = std::max(registers_[index], value);
    }
  }
  return index == kRegisters;
}

/// The dense encoding packs four registers into three bytes, least significant bits first.
void HyperLogLog::merge_dense(std::string_view bytes) {
  is_dense_ = true;
  for (size_t index = 0, at = 0; index < kRegisters; at += 3) {
    uint32_t four = 0;
    std::memcpy(&four, &bytes[at], 3);
    for (unsigned i = 0; i < 4; ++i, ++index, four >>= kRegisterBits) {
      registers_[index] = std::max(registers_[index], static_cast<uint8_t>(four & 63U));
    }
  }
}

uint64_t HyperLogLog::count() const {
  std::array<int, 1U << kRegisterBits> histogram{};
  for (const uint8_t register_value : registers_) {
    ++histogram[register_value];
  }
  constexpr double kAll = kRegisters;
  double sum = kAll * tau((kAll - histogram[kRunBits + 1]) / kAll);
  for (size_t run = kRunBits; run > 0; --run) {
    sum = (sum + histogram[run]) * 0.5;
  }
  sum += kAll * sigma(histogram[0] / kAll);
  return static_cast<uint64_t>(std::llround(0.5 / std::numbers::ln2 * kAll * kAll / sum));
}

std::string HyperLogLog::payload() const {
  std::string bytes = is_dense_ ? std::string() : sparse_payload();
  return bytes.empty() ? dense_payload() : bytes;
}

/// Returns an empty string if the sparse encoding would be too long or cannot represent a register.
std::string HyperLogLog::sparse_payload() const {
  std::string bytes = head(kSparse);
  for (size_t index = 0; index < kRegisters;) {
    const uint8_t value = registers_[index];
    size_t end = index + 1;
    while (end < kRegisters && registers_[end] == value) {
      ++end;
    }
    put_run(&bytes, value, end - index);
    if (value > kSparseValueMax || bytes.size() > kSparseBytesMax) {
      return {};
    }
    index = end;
  }
  return bytes;
}

std::string HyperLogLog::dense_payload() const {
  std::string bytes = head(kDense);
  bytes.reserve(kPayloadHeadBytes + kDenseBytes);
  for (size_t index = 0; index < kRegisters; index += 4) {
    uint32_t four = 0;
    for (unsigned i = 0; i < 4; ++i) {
      four |= uint32_t{registers_[index + i]} << (i * kRegisterBits);
    }
    bytes.append(reinterpret_cast<const char*>(&four), 3);
  }
  return bytes;
}

int64_t count_of_hyperloglog(std::string_view payload) {
  if (!HyperLogLog::is_payload(payload)) {
    return kNoHyperLogLog;
  }
  uint64_t known = 0;
  std::memcpy(&known, &payload[kCountAt], sizeof known);
  if ((known & kCountIsStale) == 0) {
    return static_cast<int64_t>(known);
  }
  HyperLogLog log;
  return log.merge(payload) ? static_cast<int64_t>(log.count()) : kCorrupted;
}

Value merged_hyperloglog(const State& state, uint64_t now_ms) {
  const IsLiveHyperLogLog is_counted(state, now_ms);
  const auto first = std::find_if(state.siblings.rbegin(), state.siblings.rend(), is_counted);
  if (first == state.siblings.rend()) {
    return {};
  }
  if (std::find_if(std::next(first), state.siblings.rend(), is_counted) == state.siblings.rend()) {
    return first->value;
  }
  HyperLogLog all;
  for (const Sibling& sibling : state.siblings) {
    if (is_counted(sibling)) {
      // A corrupt version contributes the registers that can be decoded.
      static_cast<void>(all.merge(sibling.value.bytes()));
    }
  }
  return Value::copied(all.payload());
}

namespace {

/// Adds the elements, or merges `source` if there is one.
int64_t edit_hyperloglog(Names elements, std::optional<std::string_view> source,
                         ElementEditor& editor, uint64_t now_ms, OtherSites other_sites) {
  const State& state = editor.state();
  const IsLiveHyperLogLog is_counted(state, now_ms);
  HyperLogLog log;
  bool is_changed = true;  // Creating the key counts as a change, even without elements.
  uint64_t string_expiry_ms = 0;
  for (const Sibling& sibling : state.siblings) {
    if (!is_counted(sibling)) {
      continue;
    }
    if (!log.merge(sibling.value.bytes())) {
      return kCorrupted;
    }
    is_changed = false;
    string_expiry_ms = sibling.type == kTypeString ? sibling.expire_at_ms : 0;
  }
  if (is_changed && state.has_live_sibling(now_ms)) {
    return kNoHyperLogLog;
  }
  for (const std::string_view element : elements) {
    is_changed = log.add(element) || is_changed;
  }
  if (source && !log.merge(*source)) {
    return kCorrupted;
  }
  if (!source && !is_changed) {
    return 0;
  }
  if (other_sites != OtherSites::kNone && !source && strings_in(state) == 0 &&
      add_as_own_version(elements, editor, now_ms, other_sites)) {
    return 1;
  }
  replace_hyperloglogs(log, Dot(), is_counted, editor);
  editor.expire_at_ms = string_expiry_ms;
  return 1;
}

int64_t write_hyperloglog(Key& key, Names elements, std::optional<std::string_view> source) {
  int64_t result = 0;
  key.write(kTypeHyperLogLog, [&](ElementEditor& editor, const MutationLimits& limits) {
    result = edit_hyperloglog(elements, source, editor, key.now_ms(), limits.other_sites);
    return result > 0;
  });
  return result;
}

/// A HyperLogLog is stored as one element without a name. Concurrent versions are therefore all
/// kept, and reads combine them.
class HyperLogLogType final : public DataType {
 public:
  HyperLogLogType()
      : DataType({.tag = kTypeHyperLogLog,
                  .name = "string",
                  .is_collection = false,
                  .appears_as_string = true}) {}

  Value as_string(const State& state, uint64_t now_ms) const override {
    return merged_hyperloglog(state, now_ms);
  }
};

}  // namespace

int64_t add_to_hyperloglog(Key& key, Names elements) {
  return write_hyperloglog(key, elements, std::nullopt);
}

int64_t merge_into_hyperloglog(Key& key, std::string_view payload) {
  return write_hyperloglog(key, {}, payload);
}

const DataType& hyperloglog_type() {
  static const HyperLogLogType type;
  return type;
}

}  // namespace kindred::types
