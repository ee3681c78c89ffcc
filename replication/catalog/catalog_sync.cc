#include "replication/catalog/catalog_sync.h"

#include <algorithm>
#include <utility>

namespace kindred::catalog {

namespace {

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

CatalogInventory inventory_of(const Catalog& catalog, CatalogKind kind, bool is_reply) {
  CatalogInventory inventory{is_reply, catalog.free_bytes(kind), catalog.section(kind).contents};
  for (auto& [name, entry] : inventory.listed.entries) {
    entry.source = nullptr;
  }
  return inventory;
}

}  // namespace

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
