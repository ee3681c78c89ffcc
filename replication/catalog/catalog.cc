#include "replication/catalog/catalog.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::catalog {
namespace {

std::string function_key(std::string_view name) {
  std::string key(name);
  for (char& c : key) {
    c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  }
  return key;
}

/// How far the timestamp is backdated when SCRIPT LOAD loads a script that is already loaded. The
/// new timestamp is not sent to other nodes. Without backdating, a later SCRIPT FLUSH on a node
/// with a slower clock could appear older than the load, and the script would survive it.
constexpr uint64_t kReloadBackdateMs = 1000;
constexpr uint64_t kRepeatedDeleteMs = 10'000;

size_t library_bytes(const Library& library) {
  size_t bytes = library.name.size() + library.body.size();
  for (const LibraryFunction& function : library.functions) {
    bytes += sizeof(function) + function.name.size() +
             (function.description ? function.description->size() : 0);
  }
  return bytes;
}

/// Returns the timestamp up to which scripts must be flushed to make room for `added`. It frees a
/// quarter of the section, so that few loads have to evict.
CatalogStamp eviction_stamp(const Catalog::Section& scripts, const Script& added) {
  std::vector<const CatalogEntry*> newest_first;
  newest_first.reserve(scripts.contents.entries.size());
  for (const auto& [sha, entry] : scripts.contents.entries) {
    newest_first.push_back(&entry);
  }
  std::ranges::sort(newest_first, std::greater(), &CatalogEntry::stamp);
  size_t bytes = catalog_bytes(added);
  size_t kept = 0;
  for (const CatalogEntry* entry : newest_first) {
    bytes += catalog_bytes(*entry->source);
    if (++kept > Catalog::kEntriesMax / 4 * 3 || bytes > Catalog::kBytesMax / 4 * 3) {
      return entry->stamp;
    }
  }
  return scripts.contents.flushed;
}

/// The target size of a message. A message may exceed it by one entry.
constexpr size_t kCatalogMessageBytes = size_t{1} << 20;
/// A larger entry travels in chunks, which a comparison can overtake. The peer then reports the
/// entry as missing, but it is not sent again until it should have arrived at kSlowestBytesPerUs.
constexpr size_t kLargeEntryBytes = size_t{256} << 10;
constexpr uint64_t kSlowestBytesPerUs = 2;

/// Returns the part of `own` that a node with the entries `other` needs. A SHA-1 always names the
/// same text, so a node that has a script does not need a newer entry for it.
CatalogUpdate missing_entries(const CatalogUpdate& own, const CatalogUpdate& other) {
  CatalogUpdate missing{own.kind, own.flushed};
  for (const auto& [name, entry] : own.entries) {
    const auto found = other.entries.find(name);
    const bool is_needed = found == other.entries.end() || found->second.stamp <= own.flushed ||
                           (own.kind == CatalogKind::kLibraries && entry.overrides(found->second));
    if (is_needed && entry.stamp > other.flushed) {
      missing.entries.emplace(name, entry);
    }
  }
  return missing;
}

bool would_change(const CatalogUpdate& missing, const CatalogUpdate& other) {
  return !missing.entries.empty() || missing.flushed > other.flushed;
}

}  // namespace

CatalogInventory inventory_of(const Catalog& catalog, CatalogKind kind, bool is_reply) {
  CatalogInventory inventory{is_reply, catalog.free_bytes(kind), catalog.section(kind).contents};
  for (auto& [name, entry] : inventory.listed.entries) {
    entry.source = nullptr;
  }
  return inventory;
}

const LibraryTable::Function* LibraryTable::find(std::string_view name) const {
  const auto found = functions.find(function_key(name));
  return found == functions.end() ? nullptr : &found->second;
}

std::string LibraryTable::conflict_with(const Library& library) const {
  for (const LibraryFunction& function : library.functions) {
    if (find(function.name) != nullptr) {
      return function.name;
    }
  }
  return {};
}

void LibraryTable::add(const std::shared_ptr<const Library>& library) {
  libraries.emplace(library->name, library);
  for (const LibraryFunction& function : library->functions) {
    functions.emplace(function_key(function.name), Function{library, &function});
  }
}

void LibraryTable::remove(const std::string& name) {
  if (const auto removed = libraries.extract(name)) {
    for (const LibraryFunction& function : removed.mapped()->functions) {
      functions.erase(function_key(function.name));
    }
  }
}

size_t catalog_bytes(const Script& script) {
  return sizeof(Script) + script.sha.size() + script.body.size();
}

size_t catalog_bytes(CatalogKind kind, const CatalogEntry& entry) {
  if (entry.source == nullptr) {
    return 0;
  }
  return kind == CatalogKind::kScripts ? catalog_bytes(*entry.source)
                                       : library_bytes(*entry.library());
}

const CatalogEntry* Catalog::find(CatalogKind kind, std::string_view name) const {
  const auto& entries = section(kind).contents.entries;
  const auto found = entries.find(name);
  return found == entries.end() ? nullptr : &found->second;
}

size_t Catalog::free_bytes(CatalogKind kind) const {
  // A library from another node is always accepted. A client can recover from a missing script by
  // sending it again, but it cannot recover from a missing function.
  if (kind == CatalogKind::kLibraries) {
    return SIZE_MAX;
  }
  return section(kind).contents.entries.size() < kEntriesMax ? kBytesMax - section(kind).bytes : 0;
}

Catalog::Merged Catalog::merge(const CatalogUpdate& update) {
  Section& target = sections_[static_cast<size_t>(update.kind)];
  Merged merged;
  if (update.flushed > target.contents.flushed) {
    merged.has_changed = merged.has_flushed = true;
    target.highest_ms = std::max(target.highest_ms, update.flushed.ms);
    target.contents.flushed = update.flushed;
    std::erase_if(target.contents.entries,
                  [&](const auto& named) { return named.second.stamp <= update.flushed; });
    target.bytes = 0;
    for (const auto& [name, entry] : target.contents.entries) {
      target.bytes += catalog_bytes(update.kind, entry);
    }
  }
  for (const auto& [name, entry] : update.entries) {
    merged.has_changed |= merge_entry(target, name, entry);
  }
  if (merged.has_changed) {
    ++target.version;
    if (update.kind == CatalogKind::kLibraries) {
      merged.superseded = rebuild_table(target);
    }
  }
  KINDRED_ASSERT(section(CatalogKind::kScripts).bytes <= kBytesMax,
                 "The loaded scripts stay within their size limit.");
  return merged;
}

bool Catalog::merge_entry(Section& target, const std::string& name, const CatalogEntry& entry) {
  const CatalogKind kind = target.contents.kind;
  target.highest_ms = std::max(target.highest_ms, entry.stamp.ms);
  const bool is_valid =
      entry.is_deleted ? kind == CatalogKind::kLibraries : entry.source != nullptr;
  const bool is_flushed = entry.stamp <= target.contents.flushed;
  const CatalogEntry* own = find(kind, name);
  if (!is_valid || is_flushed || (own != nullptr && !entry.overrides(*own))) {
    return false;
  }
  const size_t old_bytes = own != nullptr ? catalog_bytes(kind, *own) : 0;
  const size_t new_bytes = catalog_bytes(kind, entry);
  if (new_bytes > old_bytes && new_bytes - old_bytes > free_bytes(kind)) {
    return false;
  }
  target.bytes = target.bytes - old_bytes + new_bytes;
  target.contents.entries.insert_or_assign(name, entry);
  return true;
}

/// Rebuilds the function table. If two libraries define the same function, the older one is
/// deleted. Returns the names of those libraries.
std::vector<std::string> Catalog::rebuild_table(Section& libraries) {
  std::vector<CatalogEntry*> newest_first;
  for (auto& [name, entry] : libraries.contents.entries) {
    if (!entry.is_deleted) {
      newest_first.push_back(&entry);
    }
  }
  std::ranges::stable_sort(newest_first, std::greater(), &CatalogEntry::stamp);
  auto rebuilt = std::make_shared<LibraryTable>();
  std::vector<std::string> superseded;
  for (const CatalogEntry* entry : newest_first) {
    const std::shared_ptr<const Library> library = entry->library();
    if (rebuilt->conflict_with(*library).empty()) {
      rebuilt->add(library);
    } else {
      // The tombstone keeps the library's timestamp, so that a later load overrides it.
      merge_entry(libraries, library->name, {entry->stamp, true, nullptr});
      superseded.push_back(library->name);
    }
  }
  table_ = std::move(rebuilt);
  return superseded;
}

/// Applies a local change, and returns it with the timestamp of the last flush filled in.
CatalogUpdate Catalog::apply(CatalogUpdate update) {
  merge(update);
  update.flushed = section(update.kind).contents.flushed;
  return update;
}

std::optional<CatalogUpdate> Catalog::load_script(const std::shared_ptr<const Script>& script,
                                                  uint64_t now_ms) {
  if (find(CatalogKind::kScripts, script->sha) != nullptr) {
    now_ms -= std::min(now_ms, kReloadBackdateMs);
  } else if (catalog_bytes(*script) > kBytesMax) {
    return std::nullopt;
  } else if (catalog_bytes(*script) > free_bytes(CatalogKind::kScripts)) {
    merge({CatalogKind::kScripts, eviction_stamp(section(CatalogKind::kScripts), *script)});
  }
  const uint64_t lowest_ms = section(CatalogKind::kScripts).contents.flushed.ms + 1;
  CatalogUpdate update{CatalogKind::kScripts};
  update.entries[script->sha] = {{std::max(now_ms, lowest_ms)}, false, script};
  return apply(std::move(update));
}

CatalogUpdate Catalog::flush_scripts(uint64_t now_ms) {
  const Section& scripts = section(CatalogKind::kScripts);
  return apply({CatalogKind::kScripts,
                {std::max({now_ms, scripts.highest_ms, scripts.contents.flushed.ms + 1})}});
}

/// Returns a timestamp above all that this node has seen, even if its clock is slow.
CatalogStamp Catalog::next_library_stamp(CatalogStamp now) const {
  return {std::max(now.ms, section(CatalogKind::kLibraries).highest_ms + 1), now.node};
}

bool Catalog::was_loaded_elsewhere(const Library& library, uint64_t node) const {
  const CatalogEntry* entry = find(CatalogKind::kLibraries, library.name);
  return entry != nullptr && !entry->is_deleted && entry->stamp.node != node &&
         entry->source->sha == library.sha;
}

bool Catalog::is_within_limits(const LibraryTable& proposed, Policy policy) const {
  size_t bytes = 0;
  for (const auto& [name, library] : proposed.libraries) {
    bytes += library_bytes(*library);
  }
  size_t entries = proposed.libraries.size();
  if (policy != Policy::kFlush) {
    for (const auto& [name, entry] : section(CatalogKind::kLibraries).contents.entries) {
      entries += entry.is_deleted && !proposed.libraries.contains(name) ? 1 : 0;
    }
  }
  return bytes <= kBytesMax && entries <= kEntriesMax;
}

Catalog::Change Catalog::add_libraries(std::vector<std::shared_ptr<const Library>> libraries,
                                       Policy policy, CatalogStamp now) {
  LibraryTable proposed = policy == Policy::kFlush ? LibraryTable() : *table_;
  if (policy == Policy::kAppend) {
    std::erase_if(libraries,
                  [&](const auto& library) { return was_loaded_elsewhere(*library, now.node); });
  } else {
    for (const auto& library : libraries) {
      proposed.remove(library->name);
    }
  }
  Change change;
  for (const auto& library : libraries) {
    if (proposed.libraries.contains(library->name)) {
      change.library = library->name;
      return change;
    }
    change.function = proposed.conflict_with(*library);
    if (!change.function.empty()) {
      return change;
    }
    proposed.add(library);
  }
  change.fits = is_within_limits(proposed, policy);
  if (!change.fits) {
    return change;
  }
  if (policy == Policy::kFlush) {
    flush_libraries(now);
  }
  for (const auto& library : libraries) {
    change.update.entries[library->name] = {next_library_stamp(now), false, library};
  }
  change.update = apply(std::move(change.update));
  return change;
}

std::optional<CatalogUpdate> Catalog::delete_library(std::string_view name, CatalogStamp now) {
  const CatalogEntry* entry = find(CatalogKind::kLibraries, name);
  if (entry == nullptr) {
    return std::nullopt;
  }
  CatalogUpdate update{CatalogKind::kLibraries};
  if (entry->is_deleted) {
    const bool is_repeated =
        entry->stamp.node != now.node && entry->stamp.ms + kRepeatedDeleteMs > now.ms;
    return is_repeated ? std::optional(update) : std::nullopt;
  }
  update.entries[std::string(name)] = {next_library_stamp(now), true, nullptr};
  return apply(std::move(update));
}

CatalogUpdate Catalog::flush_libraries(CatalogStamp now) {
  return apply({CatalogKind::kLibraries, next_library_stamp(now)});
}

CatalogDigest catalog_digest(const Catalog& catalog, CatalogKind kind) {
  uint64_t digest = 0xcbf29ce484222325;  // FNV-1a, which is the same on every machine.
  const auto add = [&digest](std::string_view text) {
    for (const char byte : text) {
      digest = (digest ^ static_cast<uint8_t>(byte)) * 0x100000001b3;
    }
  };
  const auto add_stamp = [&add](CatalogStamp stamp) {
    add(std::to_string(stamp.ms) + "/" + std::to_string(stamp.node) + " ");
  };
  const CatalogUpdate& contents = catalog.section(kind).contents;
  add_stamp(contents.flushed);
  for (const auto& [name, entry] : contents.entries) {
    add(name);
    if (kind == CatalogKind::kLibraries) {
      add(entry.is_deleted ? "-" : "+");
      add_stamp(entry.stamp);
    }
  }
  return {kind, digest};
}

bool has_changes(const Catalog& catalog, const CatalogUpdate& listed) {
  const CatalogUpdate& own = catalog.section(listed.kind).contents;
  return !would_change(missing_entries(listed, own), own);
}

CatalogSync::Messages CatalogSync::push(NodeId peer, const CatalogUpdate& update, uint64_t now_us) {
  Messages messages;
  CatalogUpdate part{update.kind, update.flushed};
  size_t part_bytes = 0;
  for (const auto& [name, entry] : update.entries) {
    if (part_bytes > kCatalogMessageBytes) {
      messages.emplace_back(std::exchange(part, {update.kind, update.flushed}));
      part_bytes = 0;
    }
    const size_t bytes = catalog_bytes(update.kind, entry);
    if (bytes > kLargeEntryBytes) {
      uint64_t& until_us = in_transit_until_us_[peer];
      until_us = std::max(until_us, now_us) + bytes / kSlowestBytesPerUs;
    }
    part.entries.emplace(name, entry);
    part_bytes += name.size() + bytes;
  }
  messages.emplace_back(std::move(part));
  return messages;
}

CatalogSync::Messages CatalogSync::compare(const Catalog& catalog) {
  return {catalog_digest(catalog, CatalogKind::kScripts),
          catalog_digest(catalog, CatalogKind::kLibraries)};
}

CatalogSync::Messages CatalogSync::answer(const Catalog& catalog, NodeId peer,
                                          const CatalogMessage& message, uint64_t now_us) {
  if (const auto* inventory = std::get_if<CatalogInventory>(&message)) {
    return answer_inventory(catalog, peer, *inventory, now_us);
  }
  const auto* theirs = std::get_if<CatalogDigest>(&message);
  if (theirs == nullptr || *theirs == catalog_digest(catalog, theirs->kind)) {
    return {};
  }
  return {inventory_of(catalog, theirs->kind, /*is_reply=*/false)};
}

CatalogSync::Messages CatalogSync::answer_inventory(const Catalog& catalog, NodeId peer,
                                                    const CatalogInventory& theirs,
                                                    uint64_t now_us) {
  const CatalogUpdate& own = catalog.section(theirs.listed.kind).contents;
  const uint64_t bytes_max = std::min<uint64_t>(
      theirs.free_bytes, now_us < in_transit_until_us_[peer] ? kLargeEntryBytes : SIZE_MAX);
  CatalogUpdate missing = missing_entries(own, theirs.listed);
  std::erase_if(missing.entries, [&](const auto& named) {
    return catalog_bytes(own.kind, named.second) > bytes_max;
  });
  Messages messages =
      would_change(missing, theirs.listed) ? push(peer, missing, now_us) : Messages();
  if (!theirs.is_reply && !has_changes(catalog, theirs.listed)) {
    messages.emplace_back(inventory_of(catalog, own.kind, /*is_reply=*/true));
  }
  return messages;
}

}  // namespace kindred::catalog
