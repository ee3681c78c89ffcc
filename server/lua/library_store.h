#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/lua/library.h"

namespace kindred {

/// The time and originating node of a library change. The highest timestamp wins.
struct LibraryStamp {
  uint64_t ms = 0;
  uint64_t node = 0;
  friend auto operator<=>(const LibraryStamp&, const LibraryStamp&) = default;
};

/// The latest change to one library name.
struct LibraryEntry {
  LibraryStamp stamp;
  bool is_deleted = false;
  /// The library itself. It is null if the library was deleted, and in the result of
  /// LibraryStore::stamps().
  std::shared_ptr<const Library> library;

  bool is_above(const LibraryEntry& other) const {
    return stamp != other.stamp ? stamp > other.stamp : is_deleted && !other.is_deleted;
  }
};

/// The library state that nodes exchange, either in full or as a set of changes.
struct LibraryUpdate {
  /// The timestamp of the last FUNCTION FLUSH. Entries that are not newer than this are discarded.
  LibraryStamp flushed;
  std::map<std::string, LibraryEntry, std::less<>> entries;
};

/// An immutable snapshot of the loaded libraries and their functions.
struct LibraryTable {
  struct Function {
    std::shared_ptr<const Library> library;
    const LibraryFunction* function = nullptr;  // Points into `library`.
  };
  std::map<std::string, std::shared_ptr<const Library>, std::less<>> libraries;
  std::map<std::string, Function, std::less<>> functions;  // Keyed by lowercase function name.

  /// Looks up a function, ignoring case. Returns null if there is none.
  [[nodiscard]] const Function* find(std::string_view name) const;
};

/// This node's replica of the cluster's function libraries. Thread-safe.
///
/// Each change gets a timestamp above all that its node has seen, and the latest change to a name
/// wins. Nodes therefore converge whatever the order in which changes arrive. If two concurrently
/// loaded libraries define the same function, the older library is deleted.
class LibraryStore {
 public:
  std::shared_ptr<const LibraryTable> table() const;

  // The following methods apply FUNCTION commands from this node's clients. Each change yields an
  // update to send to the other nodes.

  enum class Policy : uint8_t { kAppend, kReplace, kFlush };
  struct Change {
    std::string library;  // The library name that already exists, if add() failed for that reason.
    /// The function name that already exists, if add() failed for that reason.
    std::string function;
    bool has_room = true;
    LibraryUpdate update;

    bool is_done() const { return library.empty() && function.empty() && has_room; }
  };
  /// Adds all the libraries, or none if a name is in use. An identical library that was loaded
  /// through another node is not a conflict, because Redis Cluster clients load a library on every
  /// node.
  [[nodiscard]] Change add(const std::vector<std::shared_ptr<const Library>>& libraries,
                           Policy policy, LibraryStamp now);
  /// Returns whether an identical library was loaded through a node other than `node`.
  [[nodiscard]] bool has_from_others(const Library& library, uint64_t node) const;
  /// Deletes a library, or returns nullopt if it does not exist. Deleting a library that was
  /// deleted through another node in the last ten seconds succeeds, because Redis Cluster clients
  /// send FUNCTION DELETE to every node.
  [[nodiscard]] std::optional<LibraryUpdate> remove(std::string_view name, LibraryStamp now);
  [[nodiscard]] LibraryUpdate flush(LibraryStamp now);

  // Synchronisation between nodes.

  /// Returns a hash that is equal on nodes with the same state.
  uint64_t digest() const;
  /// Returns all entries with their timestamps, but without the libraries.
  LibraryUpdate stamps() const;
  LibraryUpdate all() const;
  /// Returns the entries that a node with the state `known` is missing.
  LibraryUpdate missing_in(const LibraryUpdate& known) const;
  /// Returns whether `known` contains changes that this node is missing.
  bool lacks(const LibraryUpdate& known) const;
  struct Heard {
    bool has_changed = false;
    /// The libraries that were deleted because a newer library defines one of their functions.
    std::vector<std::string> superseded;
  };
  Heard hear(const LibraryUpdate& update);

  /// The limit on library names. It includes deleted libraries, whose tombstones must be kept.
  static constexpr size_t kNamesMax = 10'000;
  static constexpr size_t kBytesMax = size_t{64} << 20;

 private:
  LibraryStamp next_stamp(LibraryStamp now);
  void set(const std::string& name, LibraryEntry entry, LibraryUpdate* update);
  void flush_up_to(LibraryStamp stamp);
  std::vector<std::string> renew_table();
  bool is_from_others(const Library& library, uint64_t node) const;

  mutable std::mutex mutex_;
  LibraryUpdate known_;
  uint64_t highest_ms_ = 0;  // The highest timestamp seen so far.
  std::shared_ptr<const LibraryTable> table_ = std::make_shared<LibraryTable>();
};

}  // namespace kindred
