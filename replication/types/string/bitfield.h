#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace kindred::types {

/// One BITFIELD operation on an integer within a string. SETBIT is represented as an operation on a
/// one-bit integer. Bit 0 is the most significant bit of the first byte. Source:
/// https://redis.io/commands/bitfield/.
struct BitfieldOp {
  enum class Kind : uint8_t { kGet, kSet, kIncrement };
  enum class Overflow : uint8_t { kWrap, kSaturate, kFail };
  Kind kind = Kind::kGet;
  Overflow overflow = Overflow::kWrap;
  bool is_signed = false;
  uint8_t bits = 1;  // The width: 1 to 64 if signed, and 1 to 63 if unsigned.
  uint64_t offset_bits = 0;
  int64_t value = 0;  // The value to set, or the increment.

  bool writes() const { return kind != Kind::kGet; }
  /// These give the bytes that hold the integer, and the same operation on only those bytes.
  uint64_t first_byte() const { return offset_bits / 8; }
  uint64_t byte_count() const { return (offset_bits % 8 + bits + 7) / 8; }
  BitfieldOp within_its_bytes() const {
    return {kind, overflow, is_signed, bits, offset_bits % 8, value};
  }
};

/// The result of one operation, or nullopt if it overflowed under OVERFLOW FAIL.
using BitfieldResult = std::optional<int64_t>;

/// Returns the string length that the write operations need, or 0 if there are none.
[[nodiscard]] uint64_t bytes_written(std::span<const BitfieldOp> ops);

/// Applies an operation to `bytes`, which must be at least bytes_written() long. Bits beyond its
/// end read as zero.
[[nodiscard]] BitfieldResult run_bitfield(const BitfieldOp& op, std::string& bytes);

enum class BitwiseOp : uint8_t { kAnd, kOr, kXor, kNot, kDiff, kDiff1, kAndOr, kOne };

/// Computes BITOP from one source at a time. Shorter sources are padded with zeros.
class BitCombination {
 public:
  explicit BitCombination(BitwiseOp op) : op_(op) {}

  /// Returns whether the operator compares the first source with the union of the others.
  static bool separates_first(BitwiseOp op) {
    return op == BitwiseOp::kDiff || op == BitwiseOp::kDiff1 || op == BitwiseOp::kAndOr;
  }
  size_t size() const { return result_.size(); }
  void add(std::string_view source);
  /// Returns the result. The object must not be used afterwards.
  [[nodiscard]] std::string finish();

 private:
  BitwiseOp op_;
  bool has_source_ = false;
  std::string result_;
  /// The union of the sources after the first or, for kOne, the bits that several sources have.
  std::string others_;
};

}  // namespace kindred::types
