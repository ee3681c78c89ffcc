#include "replication/pages/page.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <span>
#include <utility>

namespace kindred::pages {

namespace {

/// Stores the timestamp as a zigzag-encoded distance, and the actor XORed with the previous one.
void put_dot(const Dot& dot, Dot* previous, std::string* out) {
  const uint64_t distance = dot.stamp - previous->stamp;
  ByteWriter(out).varint((distance << 1) ^ (0 - (distance >> 63)));
  ByteWriter(out).varint(dot.actor ^ previous->actor);
  *previous = dot;
}

Dot take_dot(Dot* previous, ByteReader& reader) {
  const uint64_t zigzag = reader.varint();
  previous->stamp += (zigzag >> 1) ^ (0 - (zigzag & 1));
  previous->actor ^= reader.varint();
  return *previous;
}

LeafEntry take_entry(ByteReader& reader) {
  return {reader.sized(), {reader.u64(), reader.u64()}, reader.sized(), reader.varint()};
}

Value concatenate(std::initializer_list<std::string_view> parts) {
  size_t size = 0;
  for (const std::string_view part : parts) {
    size += part.size();
  }
  auto block = ByteBlock::make(static_cast<uint32_t>(size));
  char* to = block->data();
  const std::string_view all(to, size);
  for (const std::string_view part : parts) {
    to += part.copy(to, part.size());
  }
  return Value::shared(std::move(block), all);
}

}  // namespace

void Subtree::encode(Dot* previous, std::string* out) const {
  ByteWriter(out).sized(separator);
  ByteWriter(out).varint(count);
  ByteWriter(out).u64(sum);
  put_dot(oldest, previous, out);
  put_dot(newest, previous, out);
  ByteWriter(out).varint(number);
  ByteWriter(out).varint(saved_in);
}

Subtree Subtree::decode(Dot* previous, ByteReader& reader) {
  return {.separator = std::string(reader.sized()),
          .count = reader.varint(),
          .sum = reader.u64(),
          .oldest = take_dot(previous, reader),
          .newest = take_dot(previous, reader),
          .number = reader.varint(),
          .saved_in = reader.varint(),
          .unsaved = nullptr};
}

size_t Page::memory_bytes() const {
  constexpr size_t kCacheEntryBytes = 128;
  size_t bytes = kCacheEntryBytes + sizeof(Page) + entries.size() +
                 offsets.capacity() * sizeof(uint32_t) + children.capacity() * sizeof(Subtree);
  for (const Subtree& child : children) {
    bytes += child.separator.size();
  }
  return bytes;
}

LeafEntry Page::entry(size_t index) const {
  ByteReader reader(entries.bytes().substr(offsets[index]));
  return take_entry(reader);
}

Value Page::value_of(const LeafEntry& entry) const {
  return entry.key_suffix == 0
             ? entries.slice(entry.value)
             : concatenate({entry.value, entry.key.substr(entry.key.size() - entry.key_suffix)});
}

size_t Page::lower_bound(std::string_view key) const {
  const auto found = std::ranges::partition_point(offsets, [&](uint32_t start) {
    return ByteReader(entries.bytes().substr(start)).sized() < key;
  });
  return static_cast<size_t>(found - offsets.begin());
}

size_t Page::child_for(std::string_view key) const {
  const auto after =
      std::partition_point(children.begin() + 1, children.end(),
                           [key](const Subtree& child) { return child.separator <= key; });
  return static_cast<size_t>(after - children.begin()) - 1;
}

void Page::insert_entry(size_t index, const LeafEntry& added) {
  constexpr size_t kNumbersBytesMax = 32;
  charge_work(1, entries.size() + added.key.size() + added.value.size());
  std::string header;
  header.reserve(added.key.size() + kNumbersBytesMax);
  ByteWriter(&header).sized(added.key);
  ByteWriter(&header).u64(added.dot.stamp);
  ByteWriter(&header).u64(added.dot.actor);
  ByteWriter(&header).varint(added.value.size());
  std::string trailer;
  ByteWriter(&trailer).varint(added.key_suffix);
  const size_t start = offset(index);
  entries = concatenate({entries.bytes().substr(0, start), header, added.value, trailer,
                         entries.bytes().substr(start)});
  for (uint32_t& later : std::span(offsets).subspan(index)) {
    later += static_cast<uint32_t>(header.size() + added.value.size() + trailer.size());
  }
  offsets.insert(offsets.begin() + static_cast<ptrdiff_t>(index), static_cast<uint32_t>(start));
}

void Page::erase_entry(size_t index) {
  const size_t start = offset(index);
  const size_t end = offset(index + 1);
  charge_work(1, entries.size() - (end - start));
  entries = concatenate({entries.bytes().substr(0, start), entries.bytes().substr(end)});
  offsets.erase(offsets.begin() + static_cast<ptrdiff_t>(index));
  for (uint32_t& later : std::span(offsets).subspan(index)) {
    later -= static_cast<uint32_t>(end - start);
  }
}

std::shared_ptr<Page> Page::split_off(size_t index) {
  auto upper = std::make_shared<Page>();
  upper->height = height;
  if (!is_leaf()) {
    std::ranges::move(std::span(children).subspan(index), std::back_inserter(upper->children));
    children.resize(index);
    return upper;
  }
  const uint32_t start = offsets[index];
  for (const uint32_t moved : std::span(offsets).subspan(index)) {
    upper->offsets.push_back(moved - start);
  }
  offsets.resize(index);
  upper->entries = entries.slice(entries.bytes().substr(start));
  entries = entries.slice(entries.bytes().substr(0, start));
  return upper;
}

void Page::append(const Page& next, const std::string& separator) {
  if (!is_leaf()) {
    children.insert(children.end(), next.children.begin(), next.children.end())->separator =
        separator;
    return;
  }
  for (const uint32_t start : next.offsets) {
    offsets.push_back(static_cast<uint32_t>(entries.size()) + start);
  }
  entries = concatenate({entries.bytes(), next.entries.bytes()});
}

void Page::summarize(Subtree* subtree) const {
  subtree->count = subtree->sum = 0;
  for (size_t i = 0; i < offsets.size(); ++i) {
    subtree->include(entry(i).dot);
  }
  for (const Subtree& child : children) {
    subtree->include(child.count, child.sum, child.oldest, child.newest);
  }
}

Value Page::encode() const {
  std::string start;
  start.reserve(children.size() * sizeof(Subtree) / 2);
  ByteWriter(&start).varint(height);
  ByteWriter(&start).varint(saved_in);
  ByteWriter(&start).varint(size());
  Dot previous;
  for (const Subtree& child : children) {
    child.encode(&previous, &start);
  }
  return concatenate({start, entries.bytes()});
}

SharedPage Page::decode(const Value& bytes, const Subtree& subtree) {
  auto page = std::make_shared<Page>();
  ByteReader reader(bytes.bytes());
  page->number = subtree.number;
  page->height = static_cast<uint8_t>(reader.varint());
  page->saved_in = reader.varint();
  const uint64_t size = reader.varint();
  if (page->saved_in != subtree.saved_in || size == 0 || size > bytes.size() / sizeof(uint64_t)) {
    return nullptr;
  }
  if (page->is_leaf()) {
    page->entries = bytes.slice(reader.unread());
    page->offsets.resize(size);
    for (uint32_t& start : page->offsets) {
      start = static_cast<uint32_t>(page->entries.size() - reader.unread().size());
      if (const LeafEntry entry = take_entry(reader); entry.key_suffix > entry.key.size()) {
        return nullptr;
      }
    }
  } else {
    page->children.reserve(size);
    for (Dot previous; page->children.size() < size;) {
      const uint64_t count = page->children.emplace_back(Subtree::decode(&previous, reader)).count;
      if (count == 0 || count > subtree.count) {
        return nullptr;
      }
    }
  }
  Subtree found;
  page->summarize(&found);
  const bool matches = found.count == subtree.count && found.sum == subtree.sum;
  return reader.ok() && reader.at_end() && matches ? page : nullptr;
}

}  // namespace kindred::pages
