#include "replication/types/collections/stored_collection.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/bytes.h"

namespace kindred::types {

namespace {

/// This bit of a marker's stored expiry time means that Sibling::ttl_stamp follows.
constexpr uint64_t kMarkerHasTtlStamp = uint64_t{1} << 63;

/// This bit of the stored type means that the head includes a FieldExpiryIndex.
constexpr uint64_t kHeadHasFieldTtls = 256;
/// These mean that it includes the totals of counters, and that each marker ends with its value.
constexpr uint64_t kHeadHasCounters = 512;
constexpr uint64_t kHeadHasScopes = 1024;
constexpr uint64_t FieldExpiryIndex::*kStoredFieldTotals[] = {
    &FieldExpiryIndex::records, &FieldExpiryIndex::orphans, &FieldExpiryIndex::retired,
    &FieldExpiryIndex::first_ms, &FieldExpiryIndex::last_ms};

void put_marker(std::string* bytes, const Sibling& marker) {
  ByteWriter(bytes).u64(marker.dot.stamp);
  ByteWriter(bytes).u64(marker.dot.actor);
  ByteWriter(bytes).u64(std::min(marker.expire_at_ms, kMarkerHasTtlStamp - 1) |
                        (marker.ttl_stamp != 0 ? kMarkerHasTtlStamp : 0));
  if (marker.ttl_stamp != 0) {
    ByteWriter(bytes).u64(marker.ttl_stamp);
  }
}

Sibling take_marker(ByteReader& reader) {
  const Dot dot{reader.u64(), reader.u64()};
  const uint64_t expiry = reader.u64();
  Sibling marker{dot, expiry & ~kMarkerHasTtlStamp, {}, kTypeExpiryMarker, /*is_register=*/true};
  marker.ttl_stamp = (expiry & kMarkerHasTtlStamp) != 0 ? reader.u64() : 0;
  return marker;
}

/// Lists the pages that a save writes, and those that it erases because nothing replaces them.
std::vector<pages::PageWrites::Write> writes_of(const pages::PageSave& save) {
  using Write = pages::PageWrites::Write;
  std::vector<Write> writes;
  writes.reserve(save.written.size());
  for (const pages::SharedPage& page : save.written) {
    writes.push_back({page->number, page});
  }
  std::ranges::sort(writes, {}, &Write::number);
  for (const pages::SharedPage& page : save.replaced) {
    if (!std::ranges::binary_search(std::span(writes).first(save.written.size()), page->number, {},
                                    &Write::number)) {
      writes.push_back({page->number, nullptr});
    }
  }
  return writes;
}

}  // namespace

pages::FileId StoredCollection::file_of(const State& state) {
  return is_head(state) ? ByteReader(state.siblings.front().value.bytes()).u64() : 0;
}

std::string StoredCollection::describe(const Collection& all) {
  std::string bytes;
  ByteWriter(&bytes).u64(all.file());
  const bool has_scopes = std::ranges::any_of(
      all.expiry_markers_, [](const Sibling& marker) { return marker.value.size() != 0; });
  const uint64_t type = all.type() | (all.has_field_ttls() ? kHeadHasFieldTtls : 0) |
                        (all.has_counters() ? kHeadHasCounters : 0) |
                        (has_scopes ? kHeadHasScopes : 0);
  for (const uint64_t number :
       {all.snapshot_->save(), type, all.last_page_, all.value_bytes_, all.count_, all.hidden_}) {
    ByteWriter(&bytes).varint(number);
  }
  Dot previous;
  all.primary_.root().encode(&previous, &bytes);
  all.secondary_.root().encode(&previous, &bytes);
  ByteWriter(&bytes).varint(all.writers_.size());
  for (const auto& [actor, elements] : all.writers_) {
    ByteWriter(&bytes).u64(actor);
    ByteWriter(&bytes).varint(elements);
  }
  if (all.type() == kTypeChunk) {
    ByteWriter(&bytes).sized(all.chunk_header_.bytes());
  }
  if (all.has_field_ttls()) {
    for (const auto total : kStoredFieldTotals) {
      ByteWriter(&bytes).varint(all.field_expiries_.*total);
    }
  }
  if (all.has_counters()) {
    ByteWriter(&bytes).varint(all.counter_records_);
    ByteWriter(&bytes).varint(all.foldable_counters_);
  }
  for (const Sibling& marker : all.expiry_markers_) {
    put_marker(&bytes, marker);
    if (has_scopes) {
      ByteWriter(&bytes).sized(marker.value.bytes());
    }
  }
  return bytes;
}

std::optional<Collection> StoredCollection::open(const State& head, pages::PageCache& cache,
                                                 const pages::PageLimits& limits) {
  if (!is_head(head)) {
    return std::nullopt;
  }
  ByteReader reader(head.siblings.front().value.bytes());
  const pages::FileId file = reader.u64();
  const pages::SaveNumber save = reader.varint();
  const uint64_t type = reader.varint();
  Collection all(static_cast<uint8_t>(type), limits);
  all.head_.context = head.context;
  all.head_.floor = head.floor;
  for (uint64_t* number : {&all.last_page_, &all.value_bytes_, &all.count_, &all.hidden_}) {
    *number = reader.varint();
  }
  all.snapshot_ = std::make_shared<pages::FileSnapshot>(cache.shared_from_this(), file, save);
  Dot previous;
  all.primary_.open(all.snapshot_, pages::Subtree::decode(&previous, reader));
  all.secondary_.open(all.snapshot_, pages::Subtree::decode(&previous, reader));
  for (uint64_t left = reader.varint(); left > 0 && reader.ok(); --left) {
    const ActorId actor = reader.u64();
    all.writers_.emplace_back(actor, reader.varint());
  }
  if (all.type() == kTypeChunk) {
    all.chunk_header_ = Value::copied(reader.sized());
  }
  if ((type & kHeadHasFieldTtls) != 0) {
    for (const auto total : kStoredFieldTotals) {
      all.field_expiries_.*total = reader.varint();
    }
  }
  if ((type & kHeadHasCounters) != 0) {
    all.counter_records_ = reader.varint();
    all.foldable_counters_ = reader.varint();
  }
  while (!reader.at_end()) {
    all.expiry_markers_.push_back(take_marker(reader));
    if ((type & kHeadHasScopes) != 0) {
      all.expiry_markers_.back().value = Value::copied(reader.sized());
    }
  }
  if (!reader.ok() || file == 0 || !all.type_->is_collection() || all.primary_.size() == 0) {
    return std::nullopt;
  }
  return all;
}

StoredCollection::StoredCollection(Collection changed, pages::PageCache& cache,
                                   pages::FileId new_file)
    : collection_(std::move(changed)),
      is_new_file_(collection_.file() == 0),
      head_(collection_.head()) {
  Collection& all = collection_;
  KINDRED_ASSERT(all.primary_.size() > 0, "Only a collection with elements is stored in pages.");
  pages::charge_work(0, all.unsaved_bytes());
  all.snapshot_ = std::make_shared<pages::FileSnapshot>(
      cache.shared_from_this(), is_new_file_ ? new_file : all.file(),
      cache.next_save(is_new_file_ ? 0 : all.snapshot_->save()));
  save_.snapshot = all.snapshot_;
  save_.last_number = all.last_page_;
  all.primary_.save(&save_);
  all.secondary_.save(&save_);
  all.last_page_ = save_.last_number;
  writes_ = writes_of(save_);
  head_.siblings.push_back({.dot = all.highest_dot(),
                            .value = Value::copied(describe(all)),
                            .type = kTypeHead,
                            .is_register = true});
}

pages::PageWrites StoredCollection::publish() {
  pages::PageCache& cache = save_.snapshot->cache();
  cache.publish(*save_.snapshot, save_.written, save_.replaced);
  save_ = {};
  // This marks the file as in use. A snapshot from before the first save retains no old pages.
  auto pin = std::make_shared<pages::FileSnapshot>(cache.shared_from_this(), collection_.file(), 0);
  return {collection_.file(), is_new_file_, std::move(writes_), std::move(pin)};
}

}  // namespace kindred::types
