#include "server/commands/common/options.h"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cmath>
#include <cstdlib>

#include "protocol/command/command_table.h"
#include "protocol/resp/number.h"
#include "replication/types/floats.h"

namespace kindred::commands {

std::string_view ArgumentReader::next() {
  require(left() > 0);
  return left() > 0 ? call_.arg(position_++) : "";
}

std::span<const std::string_view> ArgumentReader::next(size_t count) {
  require(count <= left());
  const auto taken = call_.args().subspan(position_, std::min(count, left()));
  position_ += taken.size();
  return taken;
}

size_t ArgumentReader::skip() {
  next();
  return position_ - 1;
}

int64_t ArgumentReader::integer(std::string_view error) {
  const std::optional<int64_t> value = resp::parse_int64(next());
  require(value.has_value(), error);
  return value.value_or(0);
}

int64_t ArgumentReader::integer_at_least(int64_t lowest, std::string_view error) {
  const int64_t value = integer(error);
  require(value >= lowest, error);
  return value;
}

double ArgumentReader::number(std::string_view error) {
  const std::optional<double> value = resp::parse_double(next());
  require(value.has_value(), error);
  return value.value_or(0);
}

void ArgumentReader::fail(std::string_view error) {
  if (is_ok()) {
    error_ = error;
  }
}

bool ArgumentReader::failed() {
  if (!is_ok()) {
    call_.error(error_);
  }
  return !is_ok();
}

std::string subcommand_error(Arguments& call) {
  return subcommand_arity_error(container_of(call.spec()), call.arg(1));
}

bool has_too_many_names(Call& call) {
  constexpr size_t kNamesBytesMax = 8192;
  size_t bytes = 0;
  for (const std::string_view name : call.args()) {
    bytes += 1 + name.size();
  }
  if (bytes > kNamesBytesMax) {
    call.error("ERR the names and patterns are longer than 8 KB in total; ask for fewer at a time");
  }
  return bytes > kNamesBytesMax;
}

uint64_t read_cursor(ArgumentReader& args) {
  const std::string text(args.next());
  char* end = nullptr;
  errno = 0;
  const unsigned long cursor = std::strtoul(text.c_str(), &end, 10);
  args.require(std::isspace(static_cast<unsigned char>(text.c_str()[0])) == 0 && errno != ERANGE &&
                   end == text.c_str() + text.size(),
               error_text::kInvalidCursor);
  return cursor;
}

uint8_t read_database(Call& call, ArgumentReader& args, std::string_view not_a_number) {
  const int64_t number = not_a_number.empty() ? args.integer() : args.integer(not_a_number);
  args.require(number >= INT32_MIN && number <= INT32_MAX,
               not_a_number.empty()
                   ? "ERR value is out of range, value must between -2147483648 and 2147483647"
                   : not_a_number);
  args.require(number >= 0 && number < call.session().database_count(),
               error_text::kDbIndexOutOfRange);
  return static_cast<uint8_t>(number);
}

void read_flush_mode(ArgumentReader& args, std::string_view error) {
  args.require(args.left() == 0 || (args.left() == 1 && (args.take("async") || args.take("sync"))),
               error);
}

uint64_t read_timeout_ms(ArgumentReader& args, uint64_t now_ms) {
  const int64_t timeout_ms = args.integer(error_text::kTimeoutNotAnInteger);
  args.require(timeout_ms >= 0, error_text::kTimeoutNegative);
  args.require(timeout_ms <= INT64_MAX - static_cast<int64_t>(now_ms),
               error_text::kTimeoutOutOfRange);
  return static_cast<uint64_t>(timeout_ms);
}

uint64_t read_timeout_seconds(ArgumentReader& args, uint64_t now_ms) {
  long double seconds = 0;
  args.require(types::parse_long_double(args.next(), &seconds),
               "ERR timeout is not a float or out of range");
  const long double ms = std::ceil(seconds * 1000);
  args.require(ms >= 0, error_text::kTimeoutNegative);
  args.require(ms <= static_cast<long double>(INT64_MAX) - static_cast<long double>(now_ms),
               error_text::kTimeoutOutOfRange);
  return args.is_ok() ? static_cast<uint64_t>(ms) : 0;
}

std::optional<int64_t> absolute_ms(int64_t value, TimeArgument kind, types::MutationTime time) {
  if (kind.in_seconds) {
    if (value > INT64_MAX / 1000 || value < INT64_MIN / 1000) {
      return std::nullopt;
    }
    value *= 1000;
  }
  if (!kind.is_absolute) {
    const auto now = static_cast<int64_t>(time.now_ms + (value > 0 ? time.ttl_margin_ms : 0));
    if (value > INT64_MAX - now) {
      return std::nullopt;
    }
    value += now;
  }
  return value;
}

uint64_t read_expiry(ArgumentReader& args, TimeArgument kind, types::MutationTime time) {
  const int64_t value = args.integer();
  const std::optional<int64_t> at_ms = value > 0 ? absolute_ms(value, kind, time) : std::nullopt;
  if (!at_ms) {
    args.fail(invalid_expire_error(args.spec()));
  }
  return static_cast<uint64_t>(at_ms.value_or(0));
}

}  // namespace kindred::commands
