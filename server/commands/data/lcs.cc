#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/common/steps.h"

// LCS: the longest common subsequence of two strings. Source: https://redis.io/commands/lcs/.

namespace kindred::commands {

namespace {

constexpr std::string_view kLcsNeedsStrings = "ERR The specified keys must contain string values";

struct LcsOptions {
  bool only_length = false;
  bool with_ranges = false;
  bool with_lengths = false;
  int64_t length_min = 0;
};

/// A run of matching bytes, given as an inclusive range in each string.
struct LcsMatch {
  uint32_t a_first, a_last;
  uint32_t b_first, b_last;
  uint32_t length() const { return a_last - a_first + 1; }
};

class LcsTable {
 public:
  LcsTable(std::string_view a, std::string_view b)
      : a_(a), b_(b), cells_((a.size() + 1) * (b.size() + 1)) {
    for (size_t i = 1; i <= a.size(); ++i) {
      for (size_t j = 1; j <= b.size(); ++j) {
        at(i, j) =
            a[i - 1] == b[j - 1] ? at(i - 1, j - 1) + 1 : std::max(at(i - 1, j), at(i, j - 1));
      }
    }
  }

  uint32_t length() { return at(a_.size(), b_.size()); }

  /// Backtracks through the table. Returns the subsequence, and stores its matches in reverse
  /// order.
  std::string trace(std::vector<LcsMatch>* matches) {
    std::string common(length(), '\0');
    size_t left = common.size();
    size_t i = a_.size();
    size_t j = b_.size();
    while (i > 0 && j > 0) {
      if (a_[i - 1] == b_[j - 1]) {
        common[--left] = a_[i - 1];
        add(static_cast<uint32_t>(i - 1), static_cast<uint32_t>(j - 1), matches);
        --i;
        --j;
      } else if (at(i - 1, j) > at(i, j - 1)) {
        --i;
      } else {
        --j;
      }
    }
    return common;
  }

 private:
  uint32_t& at(size_t i, size_t j) { return cells_[i * (b_.size() + 1) + j]; }

  static void add(uint32_t a, uint32_t b, std::vector<LcsMatch>* matches) {
    if (!matches->empty() && matches->back().a_first == a + 1 && matches->back().b_first == b + 1) {
      matches->back().a_first = a;
      matches->back().b_first = b;
    } else {
      matches->push_back({a, a, b, b});
    }
  }

  std::string_view a_;
  std::string_view b_;
  std::vector<uint32_t> cells_;
};

void write_match_range(uint32_t first, uint32_t last, resp::ReplyWriter& reply) {
  reply.array(2);
  reply.integer(first);
  reply.integer(last);
}

void write_matches(const LcsOptions& options, uint32_t length, std::vector<LcsMatch>& matches,
                   resp::ReplyWriter& reply) {
  std::erase_if(matches, [&](const LcsMatch& match) {
    return options.length_min > 0 && match.length() < options.length_min;
  });
  reply.map(2);
  reply.bulk("matches");
  reply.array(matches.size());
  for (const LcsMatch& match : matches) {
    reply.array(options.with_lengths ? 3 : 2);
    write_match_range(match.a_first, match.a_last, reply);
    write_match_range(match.b_first, match.b_last, reply);
    if (options.with_lengths) {
      reply.integer(match.length());
    }
  }
  reply.bulk("len");
  reply.integer(length);
}

void write_lcs(const LcsOptions& options, std::string_view a, std::string_view b,
               resp::ReplyWriter& reply) {
  LcsTable table(a, b);
  if (options.only_length) {
    return reply.integer(table.length());
  }
  std::vector<LcsMatch> matches;
  const std::string common = table.trace(&matches);
  options.with_ranges ? write_matches(options, table.length(), matches, reply) : reply.bulk(common);
}

std::optional<LcsOptions> lcs_options(Call& call) {
  LcsOptions options;
  for (size_t i = 3; i < call.arg_count(); ++i) {
    if (is_word(call.arg(i), "idx")) {
      options.with_ranges = true;
    } else if (is_word(call.arg(i), "len")) {
      options.only_length = true;
    } else if (is_word(call.arg(i), "withmatchlen")) {
      options.with_lengths = true;
    } else if (is_word(call.arg(i), "minmatchlen") && i + 1 < call.arg_count()) {
      const auto length = integer_argument(call, ++i);
      if (!length) {
        return std::nullopt;
      }
      options.length_min = std::max<int64_t>(*length, 0);
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  if (options.with_ranges && options.only_length) {
    return reject_arguments(call,
                            "ERR If you want both the length and indexes, please just use IDX.");
  }
  return options;
}

/// If a read has failed or its key is not a string, writes an error reply and returns false.
bool are_strings(Call& call, std::span<const Outcome> reads) {
  for (const Outcome& read : reads) {
    if (const Sibling* found = found_sibling(read, call.now_ms());
        found != nullptr && found->type != kTypeString) {
      call.error(kLcsNeedsStrings);
      return false;
    }
  }
  return !any_failed(call, reads);
}

Async<> lcs(Call& call) {
  const auto options = lcs_options(call);
  if (!options) {
    co_return;
  }
  // Measure the strings first, because a sparse one takes memory only when it is read.
  const std::array measures = {measure_operation(call, call.key(1)),
                               measure_operation(call, call.key(2))};
  const std::vector<Outcome> sizes = co_await execute_all(call, measures);
  if (!are_strings(call, sizes) ||
      call.lacks_memory_for((measured_key(sizes[0]).bytes + 1) *
                            (measured_key(sizes[1]).bytes + 1) * sizeof(uint32_t))) {
    co_return;
  }
  const std::array reads = {call.operation(OpKind::kRead, 1), call.operation(OpKind::kRead, 2)};
  const std::vector<Outcome> outcomes = co_await execute_all(call, reads);
  if (!are_strings(call, outcomes)) {
    co_return;
  }
  std::array<Value, 2> values;
  for (size_t i = 0; i < 2; ++i) {
    const Sibling* found = found_sibling(outcomes[i], call.now_ms());
    values[i] = found != nullptr ? found->value : Value();
  }
  const uint64_t cells = uint64_t{values[0].size() + 1} * (values[1].size() + 1);
  if (!call.lacks_memory_for(cells * sizeof(uint32_t))) {
    format_reply(call, cells, [options, values](resp::ReplyWriter& reply) {
      write_lcs(*options, values[0].bytes(), values[1].bytes(), reply);
    });
  }
}

constexpr CommandSpec kLcsCommands[] = {
    {.name = "lcs",
     .run = run_async<lcs>,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = key_range(1, 2, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "7.0.0",
     .complexity = {"O(N*M) in the lengths of the values", Growth::kSends},
     .summary = "Finds the longest common subsequence of two values.",
     .syntax = "key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len] [WITHMATCHLEN]"},
};

}  // namespace

std::span<const CommandSpec> lcs_commands() {
  return kLcsCommands;
}

}  // namespace kindred::commands
