#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/catalog/messages.h"
#include "replication/catalog/source.h"
#include "replication/ring/ring.h"

namespace kindred::catalog {

/// An index of the loaded libraries and their functions. A function name belongs to one library.
struct LibraryTable {
  struct Function {
    std::shared_ptr<const Library> library;
    const LibraryFunction* function = nullptr;  // Points into `library`.
  };
  std::map<std::string, std::shared_ptr<const Library>, std::less<>> libraries;
  std::map<std::string, Function, std::less<>> functions;  // Keyed by lowercase function name.

  /// Looks up a function, ignoring case. Returns null if there is none.
  [[nodiscard]] const Function* find(std::string_view name) const;
  /// Returns the first function name of `library` that is already in use, or an empty string.
  [[nodiscard]] std::string conflict_with(const Library& library) const;
  void add(const std::shared_ptr<const Library>& library);
  void remove(const std::string& name);
};

/// These return the size that counts towards Catalog::kBytesMax.
[[nodiscard]] size_t catalog_bytes(const Script& script);
[[nodiscard]] size_t catalog_bytes(CatalogKind kind, const CatalogEntry& entry);

/// One node's replica of the cluster's loaded scripts and function libraries. Not thread-safe.
///
/// Each section is a last-writer-wins map, and a flush removes all entries up to its timestamp.
/// Nodes therefore converge even if updates arrive twice or out of order
/// (docs/design/transactions.md).
class Catalog {
 public:
  /// The limits for each section. Deleted libraries count as entries until the next flush.
  static constexpr size_t kEntriesMax = 10'000;
  static constexpr size_t kBytesMax = size_t{64} << 20;

  struct Section {
    CatalogUpdate contents;
    size_t bytes = 0;
    uint64_t highest_ms = 0;  // The highest timestamp seen so far.
    uint64_t version = 0;     // Increases with every change, which shows when a save is needed.
  };
  const Section& section(CatalogKind kind) const { return sections_[static_cast<size_t>(kind)]; }
  /// Returns the entry for a lowercase SHA-1 or a library name, or null if there is none.
  const CatalogEntry* find(CatalogKind kind, std::string_view name) const;
  /// Returns a snapshot of the libraries that later changes do not affect.
  std::shared_ptr<const LibraryTable> table() const { return table_; }
  /// Returns the size of the largest new entry that merge() would accept.
  size_t free_bytes(CatalogKind kind) const;

  struct Merged {
    bool has_changed = false;
    bool has_flushed = false;
    /// The libraries that were deleted because a newer library defines one of their functions.
    std::vector<std::string> superseded;
  };
  /// Applies an update from another node or from disk.
  Merged merge(const CatalogUpdate& update);

  // The following methods apply the commands of this node's clients. Each change returns an update
  // to send to the other nodes.

  /// Flushes the oldest scripts if the section is full. Returns nullopt if the script is too large.
  std::optional<CatalogUpdate> load_script(const std::shared_ptr<const Script>& script,
                                           uint64_t now_ms);
  CatalogUpdate flush_scripts(uint64_t now_ms);

  enum class Policy : uint8_t { kAppend, kReplace, kFlush };
  struct Change {
    std::string library;   // The library name that already exists, if that caused a failure.
    std::string function;  // The function name that already exists, if that caused a failure.
    bool fits = true;
    CatalogUpdate update{CatalogKind::kLibraries};

    bool is_done() const { return library.empty() && function.empty() && fits; }
  };
  /// Adds all the libraries, or none if a name is in use. An identical library that was loaded
  /// through another node is not a conflict, because Redis Cluster clients load a library on every
  /// node.
  [[nodiscard]] Change add_libraries(std::vector<std::shared_ptr<const Library>> libraries,
                                     Policy policy, CatalogStamp now);
  /// Returns whether an identical library was loaded through a node other than `node`.
  bool was_loaded_elsewhere(const Library& library, uint64_t node) const;
  /// Deletes a library, or returns nullopt if it does not exist. Deleting a library that was
  /// deleted through another node in the last ten seconds succeeds, because Redis Cluster clients
  /// send FUNCTION DELETE to every node.
  std::optional<CatalogUpdate> delete_library(std::string_view name, CatalogStamp now);
  CatalogUpdate flush_libraries(CatalogStamp now);

 private:
  bool merge_entry(Section& target, const std::string& name, const CatalogEntry& entry);
  CatalogUpdate apply(CatalogUpdate update);
  CatalogStamp next_library_stamp(CatalogStamp now) const;
  bool is_within_limits(const LibraryTable& proposed, Policy policy) const;
  std::vector<std::string> rebuild_table(Section& libraries);

  std::array<Section, 2> sections_{Section{{CatalogKind::kScripts}},
                                   Section{{CatalogKind::kLibraries}}};
  std::shared_ptr<const LibraryTable> table_ = std::make_shared<LibraryTable>();
};

/// Returns a hash that is equal on two nodes if neither has anything to send to the other.
[[nodiscard]] CatalogDigest catalog_digest(const Catalog& catalog, CatalogKind kind);

/// Lists the entries of a section without their source code.
[[nodiscard]] CatalogInventory inventory_of(const Catalog& catalog, CatalogKind kind,
                                            bool is_reply);

/// Returns whether the catalog has all the changes in `listed`, or later ones.
[[nodiscard]] bool has_changes(const Catalog& catalog, const CatalogUpdate& listed);

/// The protocol that keeps the nodes' catalogs equal. A change is pushed to the live peers once,
/// and periodic comparisons repair whatever was lost. The methods return the messages to send to
/// `peer`. Not thread-safe.
class CatalogSync {
 public:
  using Messages = std::vector<CatalogMessage>;

  /// Splits an update into messages that are small enough not to monopolise a link.
  [[nodiscard]] Messages push(NodeId peer, const CatalogUpdate& update, uint64_t now_us);
  /// Starts a comparison, after which both nodes have each other's changes.
  [[nodiscard]] static Messages compare(const Catalog& catalog);
  /// Answers a digest or an inventory. Pass a CatalogUpdate to Catalog::merge() instead.
  [[nodiscard]] Messages answer(const Catalog& catalog, NodeId peer, const CatalogMessage& message,
                                uint64_t now_us);
  /// Records that a peer has been down, so that nothing is in transit to it any more.
  void forget_transfers(NodeId peer) { in_transit_until_us_.erase(peer); }

 private:
  Messages answer_inventory(const Catalog& catalog, NodeId peer, const CatalogInventory& theirs,
                            uint64_t now_us);

  /// For each peer, the estimated time at which the large entries sent to it will have arrived.
  std::map<NodeId, uint64_t> in_transit_until_us_;
};

}  // namespace kindred::catalog
