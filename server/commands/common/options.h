#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/resp/ascii.h"
#include "server/session/call.h"

namespace kindred::commands {

using session::Arguments;

/// Returns whether an argument is the keyword `word`, ignoring case.
[[nodiscard]] inline bool is_word(std::string_view argument, std::string_view word) {
  return resp::equals_ignoring_case(argument, word);
}

template <typename Meaning>
struct Keyword {
  std::string_view word;
  Meaning meaning;
};

/// Reads a command's arguments in order, and remembers the first error. After an error, has_more()
/// is false and the values that are read mean nothing. A parser therefore needs no checks of its
/// own, but the handler must call failed() before it uses the values or has any effect.
class ArgumentReader {
 public:
  ArgumentReader(Arguments& call, size_t first) : call_(call), position_(first) {}

  const CommandSpec& spec() const { return call_.spec(); }
  /// Returns the index of the next argument.
  size_t position() const { return position_; }
  size_t left() const { return call_.arg_count() - position_; }
  bool has_more() const { return is_ok() && left() > 0; }
  /// Continues at another index, because Redis checks some arguments out of order.
  ArgumentReader& at(size_t index) {
    position_ = index;
    return *this;
  }

  std::string_view peek() const { return left() > 0 ? call_.arg(position_) : std::string_view(); }
  /// These consume arguments. It is a syntax error if too few are left.
  std::string_view next();
  std::span<const std::string_view> next(size_t count);
  /// Like next(), but returns the argument's index.
  size_t skip();

  /// Consumes the next argument if it is this keyword, and at least `values` arguments follow it.
  bool take(std::string_view word, size_t values = 0) {
    const bool is_next = left() > values && is_word(call_.arg(position_), word);
    position_ += is_next ? 1 : 0;
    return is_next;
  }
  /// Consumes one of several keywords in the same way, and returns its meaning.
  template <typename Meaning, size_t kCount>
  std::optional<Meaning> take(const Keyword<Meaning> (&keywords)[kCount], size_t values = 0) {
    for (const auto& [word, meaning] : keywords) {
      if (take(word, values)) {
        return meaning;
      }
    }
    return std::nullopt;
  }

  // The following methods read one argument, and fail with `error` if it is not valid.

  template <typename Meaning, size_t kCount>
  Meaning one_of(const Keyword<Meaning> (&keywords)[kCount],
                 std::string_view error = error_text::kSyntax) {
    const std::optional<Meaning> meaning = take(keywords);
    require(meaning.has_value(), error);
    return meaning.value_or(Meaning());
  }
  /// Reads one of two keywords, and returns whether it is the first.
  bool either(std::string_view first, std::string_view second,
              std::string_view error = error_text::kSyntax) {
    return one_of<bool>({{first, true}, {second, false}}, error);
  }
  int64_t integer(std::string_view error = error_text::kNotAnInteger);
  int64_t integer_at_least(int64_t lowest, std::string_view error);
  double number(std::string_view error = error_text::kNotAFloat);

  /// These record an error, unless there is one already.
  void fail(std::string_view error = error_text::kSyntax);
  void require(bool holds, std::string_view error = error_text::kSyntax) {
    if (!holds) [[unlikely]] {
      fail(error);
    }
  }
  bool is_ok() const { return error_.empty(); }

  /// If there was an error, writes it as the reply and returns true.
  [[nodiscard]] bool failed();
  /// Returns `value`, or nullopt if failed() has written an error.
  template <typename Parsed>
  [[nodiscard]] std::optional<Parsed> checked(Parsed value) {
    return failed() ? std::nullopt : std::optional(std::move(value));
  }

 private:
  Arguments& call_;
  size_t position_;  // It never exceeds the number of arguments.
  std::string error_;
};

/// Reads a command's only integer. On failure, writes an error reply and returns nullopt.
[[nodiscard]] inline std::optional<int64_t> integer_argument(Arguments& call, size_t index) {
  ArgumentReader args(call, index);
  return args.checked(args.integer());
}

/// Returns the error for a subcommand with unknown options or too many arguments.
[[nodiscard]] std::string subcommand_error(Arguments& call);

/// Checks the arguments of a command that looks up or matches each of them in a built-in table,
/// such as COMMAND DOCS. If they are too long, writes an error reply and returns true.
[[nodiscard]] bool has_too_many_names(Call& call);

/// Reads a SCAN cursor as Redis does, with strtoul() but without leading whitespace.
uint64_t read_cursor(ArgumentReader& args);

/// Reads a database number. `not_a_number` overrides the error text for a non-integer.
uint8_t read_database(Call& call, ArgumentReader& args, std::string_view not_a_number = {});

/// Reads the optional ASYNC or SYNC that ends a flush command, and has no effect.
void read_flush_mode(ArgumentReader& args, std::string_view error = error_text::kSyntax);

/// Reads a timeout in milliseconds, which must not overflow when it is added to `now_ms`.
uint64_t read_timeout_ms(ArgumentReader& args, uint64_t now_ms);
/// Like read_timeout_ms(), for an argument that is a floating point number of seconds.
uint64_t read_timeout_seconds(ArgumentReader& args, uint64_t now_ms);

/// Describes the format of an expiry argument.
struct TimeArgument {
  bool in_seconds = false;   // If false, the unit is milliseconds.
  bool is_absolute = false;  // Whether the value is a Unix time rather than a TTL.

  friend bool operator==(const TimeArgument&, const TimeArgument&) = default;
};
inline constexpr TimeArgument kTtlInSeconds{.in_seconds = true, .is_absolute = false};
inline constexpr TimeArgument kTtlInMs{.in_seconds = false, .is_absolute = false};
inline constexpr TimeArgument kUnixTimeInSeconds{.in_seconds = true, .is_absolute = true};
inline constexpr TimeArgument kUnixTimeInMs{.in_seconds = false, .is_absolute = true};
inline constexpr Keyword<TimeArgument> kExpiryWords[] = {
    {"ex", kTtlInSeconds}, {"px", kTtlInMs}, {"exat", kUnixTimeInSeconds}, {"pxat", kUnixTimeInMs}};

/// Converts `value` to Unix milliseconds. Returns nullopt on overflow.
[[nodiscard]] std::optional<int64_t> absolute_ms(int64_t value, TimeArgument kind,
                                                 types::MutationTime time);

/// Reads the positive expiry argument of SET, SETEX, GETEX or DPUT as Unix milliseconds.
uint64_t read_expiry(ArgumentReader& args, TimeArgument kind, types::MutationTime time);

}  // namespace kindred::commands
