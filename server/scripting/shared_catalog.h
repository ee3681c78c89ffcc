#pragma once

#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <unordered_map>

#include "protocol/scripts/script.h"
#include "replication/catalog/catalog.h"
#include "server/scripting/library_lease.h"

namespace kindred::scripting {

/// Shares a node's Catalog between threads, and adds the node's cache of scripts from EVAL. Cached
/// scripts are not replicated. They have their own space, and are evicted in LRU order.
class SharedCatalog {
 public:
  /// Calls `action` with the locked catalog and returns its result. `action` must not change the
  /// scripts; use the methods below for that, which also update the cache.
  auto with_lock(const auto& action) {
    const std::scoped_lock lock(mutex_);
    return action(catalog_);
  }
  std::shared_ptr<const catalog::LibraryTable> table();
  LibraryLease& lease() { return lease_; }

  /// Looks up a loaded or cached script by its SHA-1, ignoring case. Returns null if it is unknown.
  [[nodiscard]] std::shared_ptr<const catalog::Script> find_script(std::string_view sha);
  /// Like find_script(), but does not count as a use of the script.
  [[nodiscard]] bool has_script(std::string_view sha);
  /// Returns whether SCRIPT LOAD, on any node, has added the script with this lowercase SHA-1.
  [[nodiscard]] bool is_loaded(std::string_view sha);
  /// Caches a script for EVAL. One that is larger than the whole cache is left out.
  void cache_script(const std::shared_ptr<const catalog::Script>& script);

  /// These apply SCRIPT LOAD, SCRIPT FLUSH or another node's changes, and update the EVAL cache.
  std::optional<catalog::CatalogUpdate> load_script(
      const std::shared_ptr<const catalog::Script>& script, uint64_t now_ms);
  catalog::CatalogUpdate flush_scripts(uint64_t now_ms);
  catalog::Catalog::Merged merge(const catalog::CatalogUpdate& update);

  /// Returns the number of loaded and cached scripts together.
  size_t script_count();

 private:
  using Scripts = std::list<std::shared_ptr<const catalog::Script>>;

  const catalog::Catalog::Section& loaded() const {
    return catalog_.section(catalog::CatalogKind::kScripts);
  }
  std::shared_ptr<const catalog::Script> look_up(std::string_view sha, bool is_use);
  void evict(std::string_view sha);
  void clear_cache();

  LibraryLease lease_;
  std::mutex mutex_;
  catalog::Catalog catalog_;
  Scripts cached_;  // The most recently used script comes first.
  /// The index of `cached_`. Its keys point into the scripts' own SHA-1 strings.
  std::unordered_map<std::string_view, Scripts::iterator> cached_by_sha_;
  size_t cached_bytes_ = 0;
};

}  // namespace kindred::scripting
