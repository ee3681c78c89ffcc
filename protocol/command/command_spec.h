#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <string_view>

#include "protocol/command/command_id.h"
#include "protocol/command/complexity.h"

// Command metadata, used by dispatch, COMMAND, HELP and the generated command reference. The
// metadata of Redis commands matches Redis 7.4, or the later server that introduced them.

namespace kindred::session {
class Call;
}  // namespace kindred::session

namespace kindred::commands {

using session::Call;

// A set of enum values, each of which is a bit index.
template <typename Enum>
class BitSet {
 public:
  constexpr BitSet() = default;
  constexpr BitSet(std::initializer_list<Enum> values) {
    for (const Enum value : values) {
      bits_ |= bit(value);
    }
  }
  constexpr void add(Enum value) { bits_ |= bit(value); }
  constexpr bool has(Enum value) const { return (bits_ & bit(value)) != 0; }
  constexpr bool empty() const { return bits_ == 0; }
  constexpr bool operator==(const BitSet&) const = default;

 private:
  static constexpr uint32_t bit(Enum value) { return uint32_t{1} << static_cast<unsigned>(value); }
  uint32_t bits_ = 0;
};

// Command flags, in the order that COMMAND INFO lists them.
enum class CommandFlag : uint8_t {
  kWrite,
  kReadonly,
  kDenyoom,
  kAdmin,
  kPubsub,
  kNoscript,
  kBlocking,
  kLoading,
  kStale,
  kSkipMonitor,
  kSkipSlowlog,
  kAsking,
  kFast,
  kNoAuth,
  kNoMandatoryKeys,
  kNoAsyncLoading,
  kNoMulti,
  kMovablekeys,  // Set automatically if the positions of the keys depend on the arguments.
  kAllowBusy,
  kCount,
};

// ACL categories, in the order that COMMAND INFO lists them. acl_categories() derives @read,
// @write, @admin, @pubsub, @blocking, @fast and @slow from the flags, and adds @dangerous to admin
// commands.
enum class AclCategory : uint8_t {
  kKeyspace,
  kRead,
  kWrite,
  kSet,
  kSortedset,
  kList,
  kHash,
  kString,
  kBitmap,
  kHyperloglog,
  kGeo,
  kStream,
  kPubsub,
  kAdmin,
  kFast,
  kSlow,
  kBlocking,
  kDangerous,
  kConnection,
  kTransaction,
  kScripting,
  kCount,
};

// How a command accesses its keys, as in Redis's key specifications.
enum class KeyFlag : uint8_t {
  kRo,  // Reads the key.
  kRw,  // Reads and modifies the key.
  kOw,  // Overwrites the key without reading it.
  kRm,  // Deletes the key without reading it.
  kAccess,
  kUpdate,
  kInsert,
  kDelete,
  kVariableFlags,
  kNotKey,  // The argument is a channel name that hashes to a slot like a key.
  kCount,
};

using CommandFlags = BitSet<CommandFlag>;
using AclCategories = BitSet<AclCategory>;
using KeyFlags = BitSet<KeyFlag>;

std::string_view name_of(CommandFlag flag);      // For example, "write".
std::string_view name_of(AclCategory category);  // For example, "keyspace".
std::string_view name_of(KeyFlag flag);          // For example, "RO".

// The argument indexes of a command's keys: first, first + stride, and so on up to `last`. The
// command name has index 0, and a negative `last` counts from the end. If `first` is 0, there are
// no keys.
struct KeyPositions {
  int first = 0;
  int last = 0;
  int stride = 0;
  KeyFlags flags;
  KeyFlags rest = {};  // The flags of the keys after the first, if they differ from `flags`.
  // The index of the numkeys argument, or 0 for none. If `first` is less than this index, the
  // argument at `first` is a key that numkeys does not count, such as the destination of
  // ZUNIONSTORE.
  int count_at = 0;
  // The index from which to search for a STORE or STOREDIST destination key, or 0 if there is no
  // such option.
  int store_from = 0;
  // True if the keys are the first half of the arguments after STREAMS, as in XREAD.
  bool are_streams = false;
};

// Describes a command whose only key is the argument at `index`.
constexpr KeyPositions single_key(KeyFlags flags, int index = 1) {
  return {.first = index, .last = index, .stride = 1, .flags = flags};
}

// Describes a command whose keys are all the arguments from index `first` to index `last`.
constexpr KeyPositions key_range(int first, int last, KeyFlags flags, KeyFlags rest = {}) {
  return {.first = first, .last = last, .stride = 1, .flags = flags, .rest = rest};
}

// Describes a command whose keys follow a numkeys argument at index `count_at`, as in EVAL.
constexpr KeyPositions counted_keys(KeyFlags flags, int count_at) {
  return {.first = count_at + 1, .last = -1, .stride = 1, .flags = flags, .count_at = count_at};
}

// The argument indexes of a command's pub/sub channels. If `first` is 0, there are no channels.
struct ChannelPositions {
  size_t first = 0;
  bool is_list = false;     // True if all arguments from `first` onwards are channels.
  bool is_pattern = false;  // True if the channels are patterns, as in PSUBSCRIBE.
};

// A function that executes a command.
using CommandHandler = void (*)(Call& call);
// A function that executes a command on one key, at the node that holds the key.
class KeyCall;
using KeyHandler = void (*)(KeyCall& call);
// Sends a command to its KeyHandler and forwards the reply. The server defines it.
void run_on_key(Call& call);

struct CommandSpec {
  std::string_view name;  // The lower-case name. Subcommands use the form "config|get".
  CommandId id = CommandId::kAutomatic;
  CommandHandler run = nullptr;  // Null for a command that requires a subcommand.
  KeyHandler on_key = nullptr;   // If it is set, `run` defaults to run_on_key().
  /// True if the command waits until all earlier commands on the connection have completed.
  bool waits_for_all = false;
  /// True if the command fails with -LOADING until the node has joined a cluster. This is
  /// set automatically for commands that have keys.
  bool needs_cluster = false;
  /// The number of arguments, including the command and subcommand names. -n means at least n.
  int arity;
  CommandFlags flags = {};
  /// The ACL categories that the flags do not imply. The default depends on `group`, for example
  /// @hash for "hash".
  AclCategories categories = {};
  KeyPositions keys = {};
  ChannelPositions channels = {};
  std::string_view group = {};  // Selects the reference page. families.cc has the default.
  std::string_view since = {};
  Complexity complexity = {};
  std::string_view summary = {};
  // The argument syntax. Upper-case words are literal and other words are placeholders. [x] is
  // optional, <a | b> is a choice, and [key ...] repeats the preceding argument.
  std::string_view syntax = {};
  std::string_view tips = {};  // Space-separated Redis command tips for cluster clients.
  std::string_view deprecated_since = {};
  std::string_view replaced_by = {};
  std::span<const CommandSpec> subcommands = {};
  /// True if each use is logged with the user and the address, because the command can destroy data
  /// or changes how the node or cluster runs.
  bool audited = false;

  // Returns true if `count` arguments, including the command names, satisfy the arity.
  constexpr bool accepts_arg_count(size_t count) const {
    const auto args = static_cast<int64_t>(count);
    return arity >= 0 ? args == arity : args >= -int64_t{arity};
  }
  constexpr bool has(CommandFlag flag) const { return flags.has(flag); }
  constexpr bool is_container() const { return !subcommands.empty(); }
};

// Returns all ACL categories of a command, including those implied by its flags.
AclCategories acl_categories(const CommandSpec& spec);

}  // namespace kindred::commands
