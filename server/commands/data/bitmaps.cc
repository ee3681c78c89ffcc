#include <algorithm>
#include <bit>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/collections/collection.h"
#include "replication/types/string/bitfield.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

// Implements the bitmap commands, which operate on the bits of a string.

namespace kindred::commands {

namespace {

constexpr std::string_view kBadBitOffset = "ERR bit offset is not an integer or out of range";
constexpr std::string_view kBadBit = "ERR bit is not an integer or out of range";
constexpr std::string_view kBadBitType =
    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 "
    "is.";

/// Parses a bit offset. If `takes_hash` is set, "#n" means n times `bits`. On failure, writes an
/// error reply and returns nullopt.
std::optional<uint64_t> bit_offset(Call& call, std::string_view text, unsigned bits,
                                   bool takes_hash) {
  const bool hash = takes_hash && !text.empty() && text.front() == '#';
  const auto number = resp::parse_int64(hash ? text.substr(1) : text);
  uint64_t offset = 0;
  const bool valid =
      number && *number >= 0 &&
      !__builtin_mul_overflow(static_cast<uint64_t>(*number), hash ? bits : 1U, &offset) &&
      offset / 8 < call.hub().settings().value_bytes_max();
  if (!valid) {
    return reject_arguments(call, kBadBitOffset);
  }
  return offset;
}

// --- SETBIT, GETBIT, BITFIELD ---

void render_first_result(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  std::vector<types::BitfieldResult> results;
  if (!types::decode_results(outcome.value.bytes(), &results) || results.empty()) {
    return call.error("ERR could not decode the response from the coordinating node");
  }
  call.reply().integer(results.front().value_or(0));
}

/// Parses a BITFIELD type such as "i16" or "u8" into its signedness and width.
bool parse_bitfield_type(Call& call, std::string_view text, types::BitfieldOp* op) {
  const bool is_signed = !text.empty() && text.front() == 'i';
  const bool known = is_signed || (!text.empty() && text.front() == 'u');
  const auto bits = known ? resp::parse_int64(text.substr(1)) : std::nullopt;
  if (!bits || *bits < 1 || *bits > (is_signed ? 64 : 63)) {
    call.error(kBadBitType);
    return false;
  }
  op->is_signed = is_signed;
  op->bits = static_cast<uint8_t>(*bits);
  return true;
}

std::optional<types::BitfieldOp::Overflow> overflow_word(std::string_view text) {
  if (is_word(text, "wrap")) {
    return types::BitfieldOp::Overflow::kWrap;
  }
  if (is_word(text, "sat")) {
    return types::BitfieldOp::Overflow::kSaturate;
  }
  if (is_word(text, "fail")) {
    return types::BitfieldOp::Overflow::kFail;
  }
  return std::nullopt;
}

/// Parses the subcommands of BITFIELD.
class BitfieldParser {
 public:
  std::optional<std::vector<types::BitfieldOp>> read(Call& call) {
    for (size_t i = 2; i < call.arg_count();) {
      const size_t taken = parse(call, i);
      if (taken == 0) {
        return std::nullopt;
      }
      i += taken;
    }
    const bool read_only = call.spec().id == CommandId::kBitfieldRo;
    if (read_only && types::bytes_written(ops_) > 0) {
      return reject_arguments(call, "ERR BITFIELD_RO only supports the GET subcommand");
    }
    return std::move(ops_);
  }

 private:
  /// Parses the subcommand at `index`. Returns the number of arguments consumed, or 0 after writing
  /// an error reply.
  size_t parse(Call& call, size_t index) {
    const std::string_view word = call.arg(index);
    const size_t more = call.arg_count() - 1 - index;
    types::BitfieldOp op;
    size_t count = 0;
    if (is_word(word, "get") && more >= 2) {
      count = 3;
    } else if (is_word(word, "set") && more >= 3) {
      op.kind = types::BitfieldOp::Kind::kSet;
      count = 4;
    } else if (is_word(word, "incrby") && more >= 3) {
      op.kind = types::BitfieldOp::Kind::kIncrement;
      count = 4;
    } else if (is_word(word, "overflow") && more >= 1) {
      return parse_overflow(call, call.arg(index + 1));
    } else {
      call.error(error_text::kSyntax);
      return 0;
    }
    op.overflow = overflow_;
    if (!parse_bitfield_type(call, call.arg(index + 1), &op)) {
      return 0;
    }
    const auto offset = bit_offset(call, call.arg(index + 2), op.bits, true);
    if (!offset) {
      return 0;
    }
    op.offset_bits = *offset;
    if (op.writes()) {
      const auto value = integer_argument(call, index + 3);
      if (!value) {
        return 0;
      }
      op.value = *value;
    }
    ops_.push_back(op);
    return count;
  }

  size_t parse_overflow(Call& call, std::string_view text) {
    const auto overflow = overflow_word(text);
    if (!overflow) {
      call.error("ERR Invalid OVERFLOW type specified");
      return 0;
    }
    overflow_ = *overflow;
    return 2;
  }

  std::vector<types::BitfieldOp> ops_;
  types::BitfieldOp::Overflow overflow_ = types::BitfieldOp::Overflow::kWrap;
};

// --- BITCOUNT, BITPOS ---

/// Parses [start [end [BYTE|BIT]]] at `index` and returns the error text, if any.
std::string_view parse_bit_range(KeyCall& call, size_t index, types::BitRange* range) {
  const size_t given = call.arg_count() - std::min(index, call.arg_count());
  if (given > 3) {
    return error_text::kSyntax;
  }
  if (given >= 1) {
    const auto start = resp::parse_int64(call.arg(index));
    if (!start) {
      return error_text::kNotAnInteger;
    }
    range->first = *start;
  }
  if (given == 3) {
    range->is_in_bits = is_word(call.arg(index + 2), "bit");
    if (!range->is_in_bits && !is_word(call.arg(index + 2), "byte")) {
      return error_text::kSyntax;
    }
  }
  if (given >= 2) {
    const auto end = resp::parse_int64(call.arg(index + 1));
    if (!end) {
      return error_text::kNotAnInteger;
    }
    range->last = *end;
    range->is_end_given = true;
  }
  return {};
}

// --- BITOP ---

std::optional<types::BitwiseOp> bitwise_word(std::string_view text) {
  using enum types::BitwiseOp;
  constexpr std::pair<std::string_view, types::BitwiseOp> kOperators[] = {
      {"and", kAnd},   {"or", kOr},       {"xor", kXor},     {"not", kNot},
      {"diff", kDiff}, {"diff1", kDiff1}, {"andor", kAndOr}, {"one", kOne}};
  for (const auto& [name, op] : kOperators) {
    if (is_word(text, name)) {
      return op;
    }
  }
  return std::nullopt;
}

/// Implements BITOP. It holds only the result so far and one source, and reads each key once.
Async<> combine_bits(Call& call, types::BitwiseOp op) {
  constexpr size_t kFirstSource = 3;
  const auto bits = std::make_shared<types::BitCombination>(op);  // Background jobs share it.
  const Repeats repeats(call.args().subspan(kFirstSource));
  for (size_t source = 0; kFirstSource + source < call.arg_count(); ++source) {
    if (repeats.is_repeat(source)) {
      continue;
    }
    const Outcome read =
        co_await execute(call, call.operation(OpKind::kRead, kFirstSource + source));
    std::string_view bytes;
    if (read_string(call, read, &bytes) == StringRead::kFailed) {
      co_return;
    }
    // The result depends only on whether a key is repeated, and on the parity of its repetitions.
    const size_t times = std::min<size_t>(repeats.times(source), 2 + repeats.times(source) % 2);
    const auto add = [bits, times, value = Value::kept(bytes)] {
      for (size_t i = 0; i < times; ++i) {
        bits->add(value.bytes());
      }
    };
    co_await compute(call, bits->size() + bytes.size(), add);
  }
  const auto finish = [bits] { return Value::taken(bits->finish()); };
  const Value result = co_await make_value(call, bits->size(), finish);
  Operation write = call.operation(OpKind::kSet, 2);
  if (result.size() == 0) {
    types::pack_change(types::string_change::Delete{}, &write);
  }
  write.value = result;
  const Outcome written = co_await execute(call, write);
  if (!call.failed(written)) {
    call.reply().integer(static_cast<int64_t>(result.size()));
  }
}

void run_setbit(Call& call) {
  const auto offset = bit_offset(call, call.arg(2), 1, false);
  if (!offset) {
    return;
  }
  const auto bit = resp::parse_int64(call.arg(3));
  if (!bit || (*bit != 0 && *bit != 1)) {
    return call.error(kBadBit);
  }
  types::BitfieldOp op;
  op.kind = types::BitfieldOp::Kind::kSet;
  op.offset_bits = *offset;
  op.value = *bit;
  const std::string program = types::encode_bitfield({&op, 1});
  call.submit(call.modification(types::string_change::EditBits{.program = program}),
              render_first_result);
}

void run_getbit(Call& call) {
  const auto offset = bit_offset(call, call.arg(2), 1, false);
  if (offset) {
    const types::BitfieldOp bit{.offset_bits = *offset};
    call.submit(
        step_operation(call, call.key(1), read_bitfield_step, types::encode_bitfield({&bit, 1})),
        render_first_result);
  }
}

void run_bitfield_command(Call& call) {
  auto ops = BitfieldParser().read(call);
  if (!ops) {
    return;
  }
  const std::string program = types::encode_bitfield(*ops);
  if (types::bytes_written(*ops) > 0) {
    // Each write may fill a whole chunk of a sparse string.
    const uint64_t chunk_bytes = types::PagingLimits().chunk_bytes;
    std::set<uint64_t> chunks;
    for (const types::BitfieldOp& op : *ops) {
      if (op.writes()) {
        chunks.insert(op.first_byte() / chunk_bytes);
      }
    }
    if (!call.lacks_memory_for((chunks.size() - 1) * chunk_bytes)) {
      call.submit(call.modification(types::string_change::EditBits{.program = program}),
                  render_bitfield_results);
    }
    return;
  }
  call.submit(step_operation(call, call.key(1), read_bitfield_step, program),
              render_bitfield_results);
}

void bitcount(KeyCall& call) {
  types::BitRange range;
  const std::string_view error = parse_bit_range(call, 2, &range);
  if (!error.empty() || call.arg_count() == 3) {
    return call.error(error.empty() ? error_text::kSyntax : error);
  }
  const auto string = call.key().string();
  call.reply().integer(string ? types::bit_count(*string, range) : 0);
}

void bitpos(KeyCall& call) {
  const auto bit = integer_argument(call, 2);
  if (!bit) {
    return;
  }
  if (*bit != 0 && *bit != 1) {
    return call.error("ERR The bit argument must be 1 or 0.");
  }
  types::BitRange range;
  if (const std::string_view error = parse_bit_range(call, 3, &range); !error.empty()) {
    return call.error(error);
  }
  const auto string = call.key().string();
  call.reply().integer(string ? types::bit_position(*string, range, *bit == 1) : -*bit);
}

void run_bitop(Call& call) {
  const auto op = bitwise_word(call.arg(1));
  if (!op) {
    return call.error(error_text::kSyntax);
  }
  if (*op == types::BitwiseOp::kNot && call.arg_count() != 4) {
    return call.error("ERR BITOP NOT must be called with a single source key.");
  }
  if (types::BitCombination::separates_first(*op) && call.arg_count() == 4) {
    return call.error("ERR BITOP " + resp::upper_case(call.arg(1)) +
                      " must be called with at least two source keys.");
  }
  start_async(call, [op](Call& lasting) { return combine_bits(lasting, *op); });
}

constexpr CommandSpec kBitmapsCommands[] = {
    {.name = "bitcount",
     .on_key = bitcount,
     .arity = -2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.6.0",
     .complexity = {"O(N) in the length of the range", Growth::kReads},
     .summary = "Counts the bits that are set in a value.",
     .syntax = "key [start end [BYTE | BIT]]"},
    {.name = "bitfield",
     .id = CommandId::kBitfield,
     .run = run_bitfield_command,
     .arity = -2,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys =
         single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate, KeyFlag::kVariableFlags}),
     .since = "3.2.0",
     .complexity =
         {"O(log N) for each operation", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Reads, sets and increments integer fields within a string.",
     .syntax = "key [<GET encoding offset | [OVERFLOW <WRAP | SAT | FAIL>] <SET encoding offset "
               "value | INCRBY encoding offset increment>> ...]"},
    {.name = "bitfield_ro",
     .id = CommandId::kBitfieldRo,
     .run = run_bitfield_command,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.0.0",
     .complexity = "O(1) for each operation",
     .summary = "Reads integer fields from a string.",
     .syntax = "key [GET encoding offset ...]"},
    {.name = "bitop",
     .run = run_bitop,
     .waits_for_all = true,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(2, -1, {KeyFlag::kOw, KeyFlag::kUpdate}, {KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.6.0",
     .complexity = {"O(N) in the length of the longest value", Growth::kWrites},
     .summary = "Performs a bitwise operation on strings and stores the result.",
     .syntax = "<AND | OR | XOR | NOT | DIFF | DIFF1 | ANDOR | ONE> destkey key [key ...]"},
    {.name = "bitpos",
     .on_key = bitpos,
     .arity = -3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.8.7",
     .complexity = {"O(N) in the length of the range", Growth::kReads},
     .summary = "Finds the first bit that is set or clear.",
     .syntax = "key bit [start [end [BYTE | BIT]]]"},
    {.name = "getbit",
     .run = run_getbit,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Returns the bit at an offset in a string.",
     .syntax = "key offset"},
    {.name = "setbit",
     .run = run_setbit,
     .arity = 4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "2.2.0",
     .complexity =
         {"O(log N) in the length of the value", Growth::kNone,
          "The first edit after a SET also splits a long value into chunks, which takes O(N) once"},
     .summary = "Sets or clears a bit in a string and returns its previous value.",
     .syntax = "key offset value"},
};

}  // namespace

void read_bitfield_step(KeyCall& call) {
  std::vector<types::BitfieldOp> fields;
  if (!types::decode_bitfield(call.arg(0), &fields) || types::bytes_written(fields) > 0) {
    return call.key().fail(OutcomeCode::kStorageFailed);
  }
  const auto string = call.key().string();
  std::vector<types::BitfieldResult> results;
  results.reserve(fields.size());
  for (const types::BitfieldOp& field : fields) {
    results.push_back(string ? types::field_at(*string, field) : 0);
  }
  call.set_result(Value::taken(types::encode_results(results)));
}

std::span<const CommandSpec> bitmaps_commands() {
  return kBitmapsCommands;
}

}  // namespace kindred::commands
