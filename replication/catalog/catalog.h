#pragma once

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/catalog/library_table.h"
#include "replication/catalog/messages.h"

namespace kindred::catalog {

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

}  // namespace kindred::catalog
