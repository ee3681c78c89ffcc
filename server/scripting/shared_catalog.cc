#include "server/scripting/shared_catalog.h"

#include <algorithm>
#include <array>

#include "protocol/resp/ascii.h"

namespace kindred::scripting {

std::shared_ptr<const catalog::LibraryTable> SharedCatalog::table() {
  const std::scoped_lock lock(mutex_);
  return catalog_.table();
}

std::shared_ptr<const catalog::Script> SharedCatalog::look_up(std::string_view sha, bool is_use) {
  constexpr size_t kShaDigits = 40;
  if (sha.size() != kShaDigits) {
    return nullptr;
  }
  std::array<char, kShaDigits> digits{};
  std::ranges::transform(sha, digits.begin(), resp::ascii_lower);
  const std::string_view lowercase(digits.data(), digits.size());
  if (const catalog::CatalogEntry* entry =
          catalog_.find(catalog::CatalogKind::kScripts, lowercase)) {
    return entry->source;
  }
  const auto found = cached_by_sha_.find(lowercase);
  if (found == cached_by_sha_.end()) {
    return nullptr;
  }
  if (is_use) {
    cached_.splice(cached_.begin(), cached_, found->second);
  }
  return *found->second;
}

std::shared_ptr<const catalog::Script> SharedCatalog::find_script(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  return look_up(sha, /*is_use=*/true);
}

bool SharedCatalog::has_script(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  return look_up(sha, /*is_use=*/false) != nullptr;
}

bool SharedCatalog::is_loaded(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  return catalog_.find(catalog::CatalogKind::kScripts, sha) != nullptr;
}

void SharedCatalog::cache_script(const std::shared_ptr<const catalog::Script>& script) {
  constexpr size_t kCachedBytesMax = catalog::Catalog::kBytesMax / 2;
  const std::scoped_lock lock(mutex_);
  if (look_up(script->sha, /*is_use=*/false) != nullptr ||
      catalog::catalog_bytes(*script) > kCachedBytesMax) {
    return;
  }
  cached_.push_front(script);
  cached_by_sha_.emplace(script->sha, cached_.begin());
  cached_bytes_ += catalog::catalog_bytes(*script);
  while (cached_bytes_ > kCachedBytesMax || cached_.size() > catalog::Catalog::kEntriesMax) {
    evict(cached_.back()->sha);
  }
}

std::optional<catalog::CatalogUpdate> SharedCatalog::load_script(
    const std::shared_ptr<const catalog::Script>& script, uint64_t now_ms) {
  const std::scoped_lock lock(mutex_);
  std::optional<catalog::CatalogUpdate> update = catalog_.load_script(script, now_ms);
  evict(script->sha);
  return update;
}

catalog::CatalogUpdate SharedCatalog::flush_scripts(uint64_t now_ms) {
  const std::scoped_lock lock(mutex_);
  clear_cache();
  return catalog_.flush_scripts(now_ms);
}

catalog::Catalog::Merged SharedCatalog::merge(const catalog::CatalogUpdate& update) {
  const std::scoped_lock lock(mutex_);
  catalog::Catalog::Merged merged = catalog_.merge(update);
  if (update.kind != catalog::CatalogKind::kScripts) {
    return merged;
  }
  if (merged.has_flushed) {
    clear_cache();
  }
  for (const auto& [sha, entry] : update.entries) {
    if (loaded().contents.entries.contains(sha)) {
      evict(sha);
    }
  }
  return merged;
}

size_t SharedCatalog::script_count() {
  const std::scoped_lock lock(mutex_);
  return loaded().contents.entries.size() + cached_.size();
}

void SharedCatalog::evict(std::string_view sha) {
  if (const auto removed = cached_by_sha_.extract(sha)) {
    cached_bytes_ -= catalog::catalog_bytes(**removed.mapped());
    cached_.erase(removed.mapped());
  }
}

void SharedCatalog::clear_cache() {
  cached_by_sha_.clear();
  cached_.clear();
  cached_bytes_ = 0;
}

}  // namespace kindred::scripting
