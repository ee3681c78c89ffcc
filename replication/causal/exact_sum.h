#pragma once

#include <optional>
#include <string>

namespace kindred {

/// A sum of integers and floating-point numbers that neither overflows nor rounds, so that it does
/// not depend on the order of its terms. The default is zero.
class ExactSum {
 public:
  ExactSum() = default;
  /// The number must be finite. A long double holds every int64_t and every double exactly.
  explicit ExactSum(long double number);

  friend ExactSum operator+(const ExactSum& a, const ExactSum& b) { return add(a, b, 1); }
  friend ExactSum operator-(const ExactSum& a, const ExactSum& b) { return add(a, b, -1); }
  friend bool operator==(const ExactSum&, const ExactSum&) = default;

  /// Returns the nearest long double, which is infinite if the sum is out of range.
  [[nodiscard]] long double rounded() const;
  /// Returns all decimal digits of an integer, or nullopt if the sum has a fraction.
  [[nodiscard]] std::optional<std::string> integer_text() const;

  static void fields(auto& io, auto& self) {
    io.varint(self.exponent_);
    io(self.is_negative_, self.magnitude_);
    io.check(self.exponent_ >= -kBitsMax && self.exponent_ <= kBitsMax &&
             self.magnitude_.size() <= kBitsMax / 4);
  }

 private:
  /// This exceeds the range of a long double's exponent, with room for carries.
  static constexpr int kBitsMax = 17'000;
  struct Arithmetic;

  static ExactSum add(const ExactSum& a, const ExactSum& b, int sign_of_b);

  // The sum is the magnitude times 2 to the power of the exponent.
  std::string magnitude_;  // An odd number in big-endian bytes, or empty for zero.
  int exponent_ = 0;
  bool is_negative_ = false;
};

}  // namespace kindred
