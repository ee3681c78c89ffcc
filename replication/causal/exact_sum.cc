#include "replication/causal/exact_sum.h"

#include <algorithm>
#include <boost/multiprecision/cpp_int.hpp>
#include <cmath>
#include <iterator>

#include "replication/base/assert.h"

namespace kindred {

struct ExactSum::Arithmetic {
  using Integer = boost::multiprecision::number<boost::multiprecision::cpp_int_backend<>,
                                                boost::multiprecision::et_off>;

  /// Returns the sum in units of 2 to the power of `exponent`, which must not exceed its own.
  static Integer scaled(const ExactSum& sum, int exponent) {
    Integer number;
    if (!sum.magnitude_.empty()) {
      const auto* bytes = reinterpret_cast<const unsigned char*>(sum.magnitude_.data());
      import_bits(number, bytes, bytes + sum.magnitude_.size(), 8);
      number <<= sum.exponent_ - exponent;
    }
    return sum.is_negative_ ? -number : number;
  }

  static ExactSum normalized(const Integer& number, int exponent) {
    ExactSum sum;
    if (number != 0) {
      const Integer magnitude = abs(number);
      const auto zeros = lsb(magnitude);
      export_bits(magnitude >> zeros, std::back_inserter(sum.magnitude_), 8);
      sum.exponent_ = exponent + static_cast<int>(zeros);
      sum.is_negative_ = number < 0;
    }
    return sum;
  }
};

ExactSum::ExactSum(long double number) {
  KINDRED_ASSERT(std::isfinite(number), "Only finite numbers are summed.");
  constexpr int kStepBits = 32;
  int exponent = 0;
  Arithmetic::Integer magnitude;
  for (long double rest = std::frexp(std::fabs(number), &exponent); rest != 0;) {
    rest = std::ldexp(rest, kStepBits);
    const auto digit = static_cast<uint32_t>(rest);
    rest -= digit;
    magnitude = (magnitude << kStepBits) + digit;
    exponent -= kStepBits;
  }
  *this = Arithmetic::normalized(number < 0 ? -magnitude : magnitude, exponent);
}

ExactSum ExactSum::add(const ExactSum& a, const ExactSum& b, int sign_of_b) {
  if (b.magnitude_.empty()) {
    return a;
  }
  const int exponent = std::min(a.exponent_, b.exponent_);
  return Arithmetic::normalized(
      Arithmetic::scaled(a, exponent) + sign_of_b * Arithmetic::scaled(b, exponent), exponent);
}

long double ExactSum::rounded() const {
  constexpr size_t kSignificantBytes = 16;
  __extension__ unsigned __int128 leading = 0;
  const size_t used = std::min(magnitude_.size(), kSignificantBytes);
  for (size_t i = 0; i < used; ++i) {
    leading = leading << 8 | static_cast<uint8_t>(magnitude_[i]);
  }
  // The magnitude is odd, so the omitted bytes are not zero. The lowest bit stands for them.
  leading |= used < magnitude_.size() ? 1 : 0;
  const long double number =
      std::ldexp(static_cast<long double>(leading),
                 exponent_ + static_cast<int>(8 * (magnitude_.size() - used)));
  return is_negative_ ? -number : number;
}

std::optional<std::string> ExactSum::integer_text() const {
  return exponent_ >= 0 ? std::optional(Arithmetic::scaled(*this, 0).str()) : std::nullopt;
}

}  // namespace kindred
