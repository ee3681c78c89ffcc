#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/mutation.h"
#include "replication/types/workspace.h"

namespace kindred {

class VersionActions;

/// Stands for what a client sees of a key: its floor and the dots of its live siblings. Another one
/// means that the key was written, or expired, in between (WATCH).
[[nodiscard]] uint64_t witness(const State& state, uint64_t now_ms);
[[nodiscard]] uint64_t witness(const Collection& all, uint64_t now_ms);
/// Of what a read with kWantState found.
[[nodiscard]] uint64_t witness(const Outcome& read, uint64_t now_ms);

/// Commands on keys of one partition that are carried out as one, if those of the keys that are
/// watched are still as they were.
struct TransactionProgram {
  static constexpr size_t kKeysMax = 4096;
  /// The same at nodes without PeerSkills::most_keys.
  static constexpr size_t kManyKeysMax = 1024;
  /// The same at nodes without PeerSkills::many_keys.
  static constexpr size_t kFewKeysMax = 256;
  /// By commands that change a part of a value, as nothing else runs meanwhile.
  static constexpr size_t kCopiedBytesMax = size_t{64} << 20;
  /// Of a program, and of its outcome: one message carries each.
  static constexpr size_t kBytesMax = size_t{768} << 20;

  struct Key {
    KeyRef ref;  // its partition is the operation's
    bool is_watched = false;
    uint64_t expected = 0;  // a witness()
  };
  /// A command that carries something from key to key is several actions. What it carries is with
  /// the actions, and whether it goes on: each tells so by `applied`.
  enum class Link : uint8_t {
    kNone,         // a command of its own
    kTake,         // takes what the key holds, expiry included; goes on if there is something
    kTakeBits,     // takes its bits; a missing key has none
    kTakeInverse,  // the same, each turned round
    kAnd,          // combines its bits with what was taken
    kOr,
    kXor,
    kPut,            // writes what was taken as the operation says; `integer` is its length
    kExpectNone,     // goes on if the key is not there
    kExpectNoneToo,  // goes on if it did and the key is not there
    kIfSo,           // runs the operation if it goes on
    kTakeElement,    // reads a list's element at an end; goes on if there is one
    kPushElement,    // pushes that one as the operation says
  };
  struct Action {
    size_t key = 0;  // which of the keys
    /// kRead, kSet, kModify, kPut or kRemove, without key and quorum. The value is borrowed.
    Operation operation;
    Link link = Link::kNone;
    /// Of a script, which has run already: whether it saw this applied. Where it comes to anything
    /// else nothing of the program is written.
    std::optional<bool> expected = std::nullopt;
  };
  boost::container::small_vector<Key, 1> keys;  // the operation's own comes first
  boost::container::small_vector<Action, 1> actions;
};

/// Programs and their outcomes as an operation's and an outcome's value carry them. Decoding is
/// false for anything malformed; keys and values then borrow `bytes`.
[[nodiscard]] std::string encode_program(const TransactionProgram& program);
[[nodiscard]] bool decode_program(std::string_view bytes, TransactionProgram* program);
[[nodiscard]] bool decode_action_outcomes(std::string_view bytes, std::vector<Outcome>* outcomes);
/// How many keys an encoded program says it has.
[[nodiscard]] size_t program_key_count(std::string_view bytes);

/// What was read of a program's key; `old`, `ttl_ms` and `beside` as for a Workspace.
struct TransactionInput {
  const State* state = nullptr;
  const Sibling* old = nullptr;
  uint64_t ttl_ms = 0;
  Beside beside = {};
  size_t conflicting = 0;  // so many versions live of which nothing makes one value
  /// Not null: `state` has its ends alone, and each action finds what it needs here.
  const Collection* large = nullptr;
};
struct TransactionResult {
  /// `applied` is false where a key has moved or an action was not as expected, or, with
  /// `has_value`, where kCopiedBytesMax or kBytesMax is too little; else its value holds the
  /// actions'.
  Outcome outcome;
  std::vector<Mutation>
      writes;                 // of each key: what the actions leave, over everything that was read
  uint64_t end_moved_ms = 0;  // as Workspace tells; the earliest
};
/// `versions`: needed where an action is_of_versions(). `is_aside`: no loop waits for it, so it may
/// go through its collections much more often.
[[nodiscard]] TransactionResult run_program(const TransactionProgram& program,
                                            std::span<const TransactionInput> inputs,
                                            const MutationTime& time, const MutationLimits& limits,
                                            VersionActions* versions = nullptr,
                                            bool is_aside = false);

/// Computes a kTransaction on one key, whose outcome is the program's.
[[nodiscard]] Mutation mutate_transaction(const Operation& operation, const State& state,
                                          const Sibling* old, uint64_t now_ms,
                                          const MutationLimits& limits);

}  // namespace kindred
