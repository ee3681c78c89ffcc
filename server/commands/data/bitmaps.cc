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
#include "replication/types/string/string_write.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"

// Implements the bitmap commands, which operate on the bits of a string.

namespace kindred::commands {

namespace {

/// Reads a bit offset in a string of at most `bytes_max`. If `takes_hash` is set, "#n" means n
/// times `bits`.
uint64_t read_bit_offset(ArgumentReader& args, uint64_t bytes_max, unsigned bits, bool takes_hash) {
  const std::string_view text = args.next();
  const bool hash = takes_hash && text.starts_with('#');
  const int64_t number = resp::parse_int64(hash ? text.substr(1) : text).value_or(-1);
  uint64_t offset = 0;
  args.require(
      number >= 0 &&
          !__builtin_mul_overflow(static_cast<uint64_t>(number), hash ? bits : 1U, &offset) &&
          offset / 8 < bytes_max,
      "ERR bit offset is not an integer or out of range");
  return offset;
}

// --- SETBIT, GETBIT, BITFIELD ---

/// Reads a BITFIELD type such as "i16" or "u8" into its signedness and width.
void read_bitfield_type(ArgumentReader& args, types::BitfieldOp* op) {
  const std::string_view text = args.next();
  op->is_signed = text.starts_with('i');
  const int64_t bits =
      op->is_signed || text.starts_with('u') ? resp::parse_int64(text.substr(1)).value_or(0) : 0;
  args.require(bits >= 1 && bits <= (op->is_signed ? 64 : 63),
               "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not "
               "supported but i64 is.");
  op->bits = static_cast<uint8_t>(bits);
}

/// Reads the subcommands of BITFIELD.
std::vector<types::BitfieldOp> read_bitfield_ops(ArgumentReader& args, uint64_t bytes_max) {
  using Overflow = types::BitfieldOp::Overflow;
  std::vector<types::BitfieldOp> ops;
  Overflow overflow = Overflow::kWrap;
  while (args.has_more()) {
    if (args.take("overflow", 1)) {
      overflow = args.one_of<Overflow>(
          {{"wrap", Overflow::kWrap}, {"sat", Overflow::kSaturate}, {"fail", Overflow::kFail}},
          "ERR Invalid OVERFLOW type specified");
      continue;
    }
    types::BitfieldOp op{.overflow = overflow};
    if (args.take("set", 3)) {
      op.kind = types::BitfieldOp::Kind::kSet;
    } else if (args.take("incrby", 3)) {
      op.kind = types::BitfieldOp::Kind::kIncrement;
    } else {
      args.require(args.take("get", 2));
    }
    read_bitfield_type(args, &op);
    op.offset_bits = read_bit_offset(args, bytes_max, op.bits, true);
    op.value = op.writes() ? args.integer() : 0;
    ops.push_back(op);
  }
  args.require(args.spec().id != CommandId::kBitfieldRo ||
                   std::ranges::none_of(ops, &types::BitfieldOp::writes),
               "ERR BITFIELD_RO only supports the GET subcommand");
  return ops;
}

bool is_bitfield(const CommandSpec& spec) {
  return spec.id == CommandId::kBitfield || spec.id == CommandId::kBitfieldRo;
}

/// Reads the operations of any of these commands. On failure, writes an error reply and returns
/// nullopt.
std::optional<std::vector<types::BitfieldOp>> read_bit_ops(Arguments& call, uint64_t bytes_max) {
  constexpr std::string_view kBadBit = "ERR bit is not an integer or out of range";
  ArgumentReader args(call, 2);
  if (is_bitfield(call.spec())) {
    return args.checked(read_bitfield_ops(args, bytes_max));
  }
  types::BitfieldOp op{.offset_bits = read_bit_offset(args, bytes_max, 1, false)};
  if (args.has_more()) {
    op.kind = types::BitfieldOp::Kind::kSet;
    op.value = args.integer(kBadBit);
    args.require(op.value == 0 || op.value == 1, kBadBit);
  }
  return args.checked(std::vector{op});
}

/// Checks the limits of the client's node, and sends the command as a read unless it writes.
void run_bit_ops(Call& call) {
  const auto ops = read_bit_ops(call, call.hub().settings().value_bytes_max());
  if (!ops) {
    return;
  }
  // Each write may fill a whole chunk of a sparse string.
  const uint64_t chunk_bytes = types::PagingLimits().chunk_bytes;
  std::set<uint64_t> chunks;
  types::Command::Offsets offsets;
  for (const types::BitfieldOp& op : *ops) {
    if (op.writes()) {
      chunks.insert(offsets.emplace_back(op.first_byte()) / chunk_bytes);
    }
  }
  if (offsets.empty()) {
    call.submit(own_read_operation(call, 1), render_reply);
  } else if (chunks.size() == 1 || !call.lacks_memory_for((chunks.size() - 1) * chunk_bytes)) {
    submit_on_key(call, offsets);
  }
}

void bit_ops(KeyCall& call) {
  const auto ops = read_bit_ops(call, UINT32_MAX);
  if (!ops) {
    return;
  }
  types::StringEdit edit{.fields = *ops};
  if (types::bytes_written(*ops) > 0) {
    types::edit_string(call.key(), &edit);
    call.notify("setbit", edit.are_bits_changed);
  } else {
    const auto string = call.key().string();
    for (const types::BitfieldOp& op : *ops) {
      edit.field_results.push_back(string ? types::field_at(*string, op) : 0);
    }
  }
  if (is_bitfield(call.spec())) {
    call.reply().array(edit.field_results.size());
  }
  for (const types::BitfieldResult& result : edit.field_results) {
    result ? call.reply().integer(*result) : call.reply().null();
  }
}

// --- BITCOUNT, BITPOS ---

/// Reads [start [end [BYTE|BIT]]]. As in Redis, the unit is checked before the end.
types::BitRange read_bit_range(ArgumentReader& args) {
  const size_t first = args.position();
  const size_t given = args.left();
  args.require(given <= 3);
  types::BitRange range;
  if (given >= 1) {
    range.first = args.integer();
  }
  range.is_in_bits = given == 3 && args.at(first + 2).either("bit", "byte");
  if (given >= 2) {
    range.last = args.at(first + 1).integer();
    range.is_end_given = true;
  }
  return range;
}

// --- BITOP ---

types::BitwiseOp read_bitwise_op(ArgumentReader& args) {
  using enum types::BitwiseOp;
  constexpr Keyword<types::BitwiseOp> kOperators[] = {
      {"and", kAnd},   {"or", kOr},       {"xor", kXor},     {"not", kNot},
      {"diff", kDiff}, {"diff1", kDiff1}, {"andor", kAndOr}, {"one", kOne}};
  const std::string_view word = args.peek();
  const types::BitwiseOp op = args.one_of(kOperators);
  const bool has_one_source = args.left() == 2;
  args.require(op != kNot || has_one_source,
               "ERR BITOP NOT must be called with a single source key.");
  if (types::BitCombination::separates_first(op) && has_one_source) {
    args.fail("ERR BITOP " + resp::upper_case(word) +
              " must be called with at least two source keys.");
  }
  return op;
}

/// Implements BITOP. It holds only the result so far and one source, and reads each key once.
Async<> bitop(Call& call) {
  ArgumentReader args(call, 1);
  const types::BitwiseOp op = read_bitwise_op(args);
  if (args.failed()) {
    co_return;
  }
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
    write.kind = OpKind::kModify;
    write.modification = Modification::kDelete;
  }
  write.value = result;
  const Outcome written = co_await execute(call, write);
  if (!call.failed(written)) {
    call.reply().integer(static_cast<int64_t>(result.size()));
  }
}

void bitcount(KeyCall& call) {
  ArgumentReader args(call, 2);
  const types::BitRange range = read_bit_range(args);
  args.require(call.arg_count() != 3);
  if (!args.failed()) {
    const auto string = call.key().string();
    call.reply().integer(string ? types::bit_count(*string, range) : 0);
  }
}

void bitpos(KeyCall& call) {
  ArgumentReader args(call, 2);
  const int64_t bit = args.integer();
  args.require(bit == 0 || bit == 1, "ERR The bit argument must be 1 or 0.");
  const types::BitRange range = read_bit_range(args);
  if (!args.failed()) {
    const auto string = call.key().string();
    call.reply().integer(string ? types::bit_position(*string, range, bit == 1) : -bit);
  }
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
     .run = run_bit_ops,
     .on_key = bit_ops,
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
     .run = run_bit_ops,
     .on_key = bit_ops,
     .arity = -2,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "6.0.0",
     .complexity = "O(1) for each operation",
     .summary = "Reads integer fields from a string.",
     .syntax = "key [GET encoding offset ...]"},
    {.name = "bitop",
     .run = run_async<bitop>,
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
     .run = run_bit_ops,
     .on_key = bit_ops,
     .arity = 3,
     .flags = {CommandFlag::kReadonly, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Returns the bit at an offset in a string.",
     .syntax = "key offset"},
    {.name = "setbit",
     .run = run_bit_ops,
     .on_key = bit_ops,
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

std::span<const CommandSpec> bitmaps_commands() {
  return kBitmapsCommands;
}

}  // namespace kindred::commands
