#include "server/commands/common/options.h"

#include <cctype>
#include <cerrno>
#include <cstdlib>
#include <limits>
#include <string>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/replies.h"

namespace kindred::commands {

namespace {

constexpr int64_t kIntegerMax = std::numeric_limits<int64_t>::max();
constexpr int64_t kIntegerMin = std::numeric_limits<int64_t>::min();

}  // namespace

std::optional<int64_t> absolute_ms(int64_t value, TimeArgument kind, uint64_t now_ms) {
  if (kind.in_seconds) {
    if (value > kIntegerMax / 1000 || value < kIntegerMin / 1000) {
      return std::nullopt;
    }
    value *= 1000;
  }
  if (!kind.is_absolute) {
    const auto now = static_cast<int64_t>(now_ms);
    if (value > kIntegerMax - now) {
      return std::nullopt;
    }
    value += now;
  }
  return value;
}

std::optional<int64_t> integer_argument(Arguments& call, size_t index) {
  const std::optional<int64_t> value = resp::parse_int64(call.arg(index));
  if (!value) {
    call.error(error_text::kNotAnInteger);
  }
  return value;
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

std::optional<uint64_t> cursor_argument(Arguments& call, size_t index) {
  const std::string text(call.arg(index));
  char* end = nullptr;
  errno = 0;
  const unsigned long cursor = std::strtoul(text.c_str(), &end, 10);
  if (std::isspace(static_cast<unsigned char>(text.c_str()[0])) != 0 || errno == ERANGE ||
      end != text.c_str() + text.size()) {
    return reject_arguments(call, error_text::kInvalidCursor);
  }
  return cursor;
}

std::optional<uint8_t> database_argument(Call& call, size_t index, std::string_view not_a_number) {
  const auto number = resp::parse_int64(call.arg(index));
  if (!number || *number > INT32_MAX || *number < INT32_MIN) {
    call.error(!not_a_number.empty() ? not_a_number
               : !number
                   ? error_text::kNotAnInteger
                   : "ERR value is out of range, value must between -2147483648 and 2147483647");
  } else if (*number >= 0 && *number < call.session().database_count()) {
    return static_cast<uint8_t>(*number);
  } else {
    call.error(error_text::kDbIndexOutOfRange);
  }
  return std::nullopt;
}

std::optional<uint64_t> expiry_argument(Call& call, size_t index, TimeArgument kind) {
  const std::optional<int64_t> value = integer_argument(call, index);
  if (!value) {
    return std::nullopt;
  }
  const std::optional<int64_t> at_ms =
      *value > 0 ? absolute_ms(*value, kind, call.now_ms()) : std::nullopt;
  if (!at_ms) {
    return reject_arguments(call, invalid_expire_error(call.spec()));
  }
  return static_cast<uint64_t>(*at_ms);
}

std::optional<TimeArgument> expiry_word(std::string_view text) {
  if (is_word(text, "ex")) {
    return TimeArgument{.in_seconds = true, .is_absolute = false};
  }
  if (is_word(text, "px")) {
    return TimeArgument{.in_seconds = false, .is_absolute = false};
  }
  if (is_word(text, "exat")) {
    return TimeArgument{.in_seconds = true, .is_absolute = true};
  }
  if (is_word(text, "pxat")) {
    return TimeArgument{.in_seconds = false, .is_absolute = true};
  }
  return std::nullopt;
}

namespace {

/// Parses the options of SET and GETEX. As in Redis, an option may be repeated, but conflicting
/// options are an error.
class StringOptionParser {
 public:
  explicit StringOptionParser(StringCommand command) : command_(command) {}

  /// Parses the option at `index`. Returns the number of arguments consumed, or 0 for a syntax
  /// error.
  size_t parse(Call& call, size_t index) {
    const std::string_view word = call.arg(index);
    if (const auto comparison = comparison_named(word)) {
      return index + 1 < call.arg_count() ? parse_comparison(*comparison, index) : 0;
    }
    if (command_ != StringCommand::kGetex) {
      types::string_change::SetConditions& terms = options_.terms;
      if (is_word(word, "nx") && !terms.if_present && !options_.comparison) {
        return set_flag(&terms.if_absent);
      }
      if (is_word(word, "xx") && !terms.if_absent && !options_.comparison) {
        return set_flag(&terms.if_present);
      }
      if (is_word(word, "get") && command_ == StringCommand::kSet) {
        return set_flag(&terms.returns_old);
      }
      if (is_word(word, "keepttl") && expiry_index_ == 0) {
        return set_flag(&terms.keeps_expiry);
      }
    } else if (is_word(word, "persist") && expiry_index_ == 0) {
      options_.persist = true;
      return 1;
    }
    return parse_expiry(call, index);
  }

  std::optional<StringOptions> finish(Call& call) {
    if (expiry_index_ != 0) {
      const std::optional<uint64_t> at_ms = expiry_argument(call, expiry_index_, expiry_kind_);
      if (!at_ms) {
        return std::nullopt;
      }
      options_.expire_at_ms = *at_ms;
    }
    return options_;
  }

 private:
  static size_t set_flag(bool* term) {
    *term = true;
    return 1;
  }

  size_t parse_comparison(Comparison comparison, size_t index) {
    if (command_ != StringCommand::kSet || options_.terms.if_absent || options_.terms.if_present ||
        options_.comparison.value_or(comparison) != comparison) {
      return 0;
    }
    options_.comparison = comparison;
    options_.compared_at = index + 1;
    return 2;
  }

  size_t parse_expiry(Call& call, size_t index) {
    const std::optional<TimeArgument> kind = expiry_word(call.arg(index));
    const bool same_again = kind && expiry_index_ != 0 &&
                            kind->in_seconds == expiry_kind_.in_seconds &&
                            kind->is_absolute == expiry_kind_.is_absolute;
    if (!kind || index + 1 >= call.arg_count() || options_.persist || options_.terms.keeps_expiry ||
        (expiry_index_ != 0 && !same_again)) {
      return 0;
    }
    expiry_kind_ = *kind;
    expiry_index_ = index + 1;
    return 2;
  }

  StringCommand command_;
  StringOptions options_;
  TimeArgument expiry_kind_;
  size_t expiry_index_ = 0;
};

}  // namespace

std::optional<StringOptions> string_options(Call& call, size_t first, StringCommand command) {
  StringOptionParser words(command);
  for (size_t i = first; i < call.arg_count();) {
    const size_t taken = words.parse(call, i);
    if (taken == 0) {
      return reject_arguments(call, error_text::kSyntax);
    }
    i += taken;
  }
  return words.finish(call);
}

namespace {

/// A quorum option, the field that it sets, and the commands that accept it.
struct QuorumWord {
  std::string_view word;
  uint8_t QuorumSpec::*field;
  bool dget, dput, ddel;
};
constexpr QuorumWord kQuorumWords[] = {
    {"r", &QuorumSpec::r, true, false, false},   {"pr", &QuorumSpec::pr, true, false, false},
    {"w", &QuorumSpec::w, false, true, true},    {"dw", &QuorumSpec::dw, false, true, false},
    {"pw", &QuorumSpec::pw, false, true, false},
};

const QuorumWord* find_quorum_word(CommandId id, std::string_view text) {
  for (const QuorumWord& entry : kQuorumWords) {
    const bool known = id == CommandId::kDget   ? entry.dget
                       : id == CommandId::kDput ? entry.dput
                                                : entry.ddel;
    if (known && is_word(text, entry.word)) {
      return &entry;
    }
  }
  return nullptr;
}

/// Parses a quorum option and checks it against the key's replication factor. On failure, writes an
/// error reply and returns false.
bool parse_quorum(Call& call, size_t index, QuorumSpec* quorum) {
  const QuorumWord& entry = *find_quorum_word(call.spec().id, call.arg(index));
  const std::optional<int64_t> requested = integer_argument(call, index + 1);
  if (!requested) {
    return false;
  }
  const std::string name = resp::upper_case(call.arg(index));
  const bool may_be_zero = entry.field != &QuorumSpec::r && entry.field != &QuorumSpec::w;
  if (*requested < (may_be_zero ? 0 : 1)) {
    call.error("ERR " + name + " must be " + (may_be_zero ? "at least 0" : "at least 1"));
    return false;
  }
  const membership::ClusterConfig* cluster = call.hub().gateway().cluster();
  constexpr size_t kKey = 1;  // The argument index of the key in DGET, DPUT and DDEL.
  const int64_t replicas =
      cluster == nullptr ? 1 : cluster->replicas_of(call.session().key(call.arg(kKey)).partition);
  if (*requested > replicas) {
    call.error("ERR " + name + "=" + std::to_string(*requested) +
               " is more than the number of replicas N=" + std::to_string(replicas));
    return false;
  }
  quorum->*entry.field = static_cast<uint8_t>(*requested);
  return true;
}

bool parse_timeout(Call& call, size_t index, QuorumSpec* quorum) {
  const std::optional<int64_t> timeout_ms = resp::parse_int64(call.arg(index));
  if (!timeout_ms || *timeout_ms > std::numeric_limits<uint32_t>::max()) {
    call.error(error_text::kTimeoutNotAnInteger);
    return false;
  }
  if (*timeout_ms <= 0) {
    call.error(*timeout_ms < 0 ? error_text::kTimeoutNegative
                               : std::string_view("ERR timeout must be at least 1"));
    return false;
  }
  quorum->timeout_ms = static_cast<uint32_t>(*timeout_ms);
  return true;
}

}  // namespace

std::optional<VersionOptions> version_options(Call& call, size_t first) {
  VersionOptions options;
  const CommandId id = call.spec().id;
  for (size_t i = first; i < call.arg_count(); ++i) {
    const std::string_view word = call.arg(i);
    const bool has_value = i + 1 < call.arg_count();
    if (has_value && find_quorum_word(id, word) != nullptr) {
      if (!parse_quorum(call, i++, &options.quorum)) {
        return std::nullopt;
      }
    } else if (has_value && is_word(word, "timeout")) {
      if (!parse_timeout(call, ++i, &options.quorum)) {
        return std::nullopt;
      }
    } else if (has_value && is_word(word, "field")) {
      options.field = call.arg(++i);
    } else if (has_value && id == CommandId::kDput && expiry_word(word) &&
               options.expire_at_ms == 0 && !options.keeps_ttl) {
      const auto at_ms = expiry_argument(call, ++i, *expiry_word(word));
      if (!at_ms) {
        return std::nullopt;
      }
      options.expire_at_ms = *at_ms;
    } else if (id == CommandId::kDput && is_word(word, "keepttl") && options.expire_at_ms == 0) {
      options.keeps_ttl = true;
    } else if (id == CommandId::kDget && is_word(word, "withmeta")) {
      options.with_meta = true;
    } else if (id == CommandId::kDget && is_word(word, "local")) {
      options.local = true;
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  if (options.field && options.expire_at_ms != 0) {
    return reject_arguments(
        call, "ERR a field cannot have its own expiry time; use EXPIRE on the key instead");
  }
  if (options.field && options.keeps_ttl) {
    return reject_arguments(
        call, "ERR KEEPTTL does not apply to a FIELD, which always keeps the key's TTL");
  }
  return options;
}

}  // namespace kindred::commands
