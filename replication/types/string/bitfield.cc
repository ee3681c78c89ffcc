#include "replication/types/string/bitfield.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace kindred::types {

namespace {

__extension__ using Wide = __int128;

uint64_t read_bits(std::string_view bytes, uint64_t offset, unsigned count) {
  uint64_t value = 0;
  for (uint64_t bit = offset; bit < offset + count; ++bit) {
    const uint64_t byte = bit / 8;
    const unsigned set =
        byte < bytes.size() ? (static_cast<uint8_t>(bytes[byte]) >> (7 - bit % 8)) & 1U : 0U;
    value = value << 1 | set;
  }
  return value;
}

void write_bits(std::string& bytes, uint64_t offset, unsigned count, uint64_t value) {
  for (unsigned i = 0; i < count; ++i) {
    const uint64_t bit = offset + i;
    const auto mask = static_cast<uint8_t>(1U << (7 - bit % 8));
    char& byte = bytes[bit / 8];
    const bool set = (value >> (count - 1 - i) & 1U) != 0;
    byte = static_cast<char>(set ? static_cast<uint8_t>(byte) | mask
                                 : static_cast<uint8_t>(byte) & static_cast<uint8_t>(~mask));
  }
}

/// Interprets the low bits as an integer of the operation's width and signedness.
Wide as_integer(uint64_t low_bits, const BitfieldOp& op) {
  const unsigned unused = 64U - op.bits;
  return op.is_signed ? Wide{static_cast<int64_t>(low_bits << unused) >> unused}
                      : Wide{low_bits << unused >> unused};
}

/// Applies the operation's overflow policy. Returns nullopt if OVERFLOW FAIL rejects the number.
BitfieldResult fitted(Wide number, const BitfieldOp& op) {
  const Wide max = (Wide{1} << (op.is_signed ? op.bits - 1 : op.bits)) - 1;
  const Wide min = op.is_signed ? -max - 1 : 0;
  if (number >= min && number <= max) {
    return static_cast<int64_t>(number);
  }
  if (op.overflow == BitfieldOp::Overflow::kFail) {
    return std::nullopt;
  }
  if (op.overflow == BitfieldOp::Overflow::kSaturate) {
    return static_cast<int64_t>(number > max ? max : min);
  }
  return static_cast<int64_t>(as_integer(static_cast<uint64_t>(number), op));
}

/// Combines each byte of `target` with that of `source`, which is padded with zeros.
void fold_bytes(std::string* target, std::string_view source, auto combine) {
  size_t at = 0;
  for (char& byte : *target) {
    byte = static_cast<char>(combine(byte, at < source.size() ? source[at] : '\0'));
    ++at;
  }
}

}  // namespace

uint64_t bytes_written(std::span<const BitfieldOp> ops) {
  uint64_t bytes = 0;
  for (const BitfieldOp& op : ops) {
    if (op.writes()) {
      bytes = std::max(bytes, (op.offset_bits + op.bits + 7) / 8);
    }
  }
  return bytes;
}

BitfieldResult run_bitfield(const BitfieldOp& op, std::string& bytes) {
  const Wide old = as_integer(read_bits(bytes, op.offset_bits, op.bits), op);
  if (!op.writes()) {
    return static_cast<int64_t>(old);
  }
  const bool adds = op.kind == BitfieldOp::Kind::kIncrement;
  // As in Redis, a negative value for an unsigned field is treated as a very large unsigned number,
  // so OVERFLOW SAT stores the maximum instead of 0.
  const Wide given = op.is_signed || adds ? Wide{op.value} : Wide{static_cast<uint64_t>(op.value)};
  const BitfieldResult now = fitted(adds ? old + given : given, op);
  if (!now) {
    return std::nullopt;
  }
  write_bits(bytes, op.offset_bits, op.bits, static_cast<uint64_t>(*now));
  return adds ? now : static_cast<int64_t>(old);
}

void BitCombination::add(std::string_view source) {
  if (!std::exchange(has_source_, true)) {
    result_ = source;
    return;
  }
  result_.resize(std::max(result_.size(), source.size()), '\0');
  if (op_ == BitwiseOp::kAnd) {
    return fold_bytes(&result_, source, std::bit_and());
  }
  if (op_ == BitwiseOp::kOr) {
    return fold_bytes(&result_, source, std::bit_or());
  }
  if (op_ == BitwiseOp::kXor) {
    return fold_bytes(&result_, source, std::bit_xor());
  }
  others_.resize(result_.size(), '\0');
  if (separates_first(op_)) {
    return fold_bytes(&others_, source, std::bit_or());
  }
  for (size_t at = 0; at < source.size(); ++at) {
    others_[at] = static_cast<char>(others_[at] | (result_[at] & source[at]));
  }
  fold_bytes(&result_, source, std::bit_or());
}

std::string BitCombination::finish() {
  if (op_ == BitwiseOp::kNot) {
    fold_bytes(&result_, {}, [](char own, char) { return ~own; });
  } else if (op_ == BitwiseOp::kDiff || op_ == BitwiseOp::kOne) {
    fold_bytes(&result_, others_, [](char own, char other) { return own & ~other; });
  } else if (op_ == BitwiseOp::kDiff1) {
    fold_bytes(&result_, others_, [](char own, char other) { return ~own & other; });
  } else if (op_ == BitwiseOp::kAndOr) {
    fold_bytes(&result_, others_, std::bit_and());
  }
  return std::move(result_);
}

}  // namespace kindred::types
