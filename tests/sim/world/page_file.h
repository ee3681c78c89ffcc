#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "replication/types/collections/stored_collection.h"

namespace kindred::sim {

/// The stored pages of one collection, for the storage engines of tests.
struct PageFile final : pages::PageReader {
  void apply(const pages::PageWrites& writes) {
    id = writes.file;
    for (const auto& [number, page] : writes.pages) {
      damaged.erase(number);
      if (page == nullptr) {
        contents.erase(number);
      } else {
        contents[number] = page->encode();
      }
    }
  }

  pages::PageStatus read_page(pages::FileId file, pages::PageNumber number, bool /*may_wait*/,
                              Value* bytes) override {
    if (file != id || !contents.contains(number) || damaged.contains(number)) {
      return pages::PageStatus::kCorrupt;
    }
    *bytes = contents.at(number);
    return pages::PageStatus::kOk;
  }

  /// Returns the full state that `head` describes. Returns nullopt if a page is missing, invalid or
  /// unreachable, or if the head disagrees with the pages. It ignores `damaged`.
  std::optional<State> expand(const State& head) const {
    PageFile intact = *this;
    intact.damaged.clear();
    const auto cache = std::make_shared<pages::PageCache>(intact, SIZE_MAX);
    const auto all = types::StoredCollection::open(head, *cache);
    State state;
    const auto read_all = [&] {
      state = all->full_state();
      all->secondary().visit(0, [](const Sibling&) { return true; });
    };
    const bool is_sound = all && pages::run_blocking(read_all) == pages::PageStatus::kOk &&
                          cache->metrics().misses == contents.size() &&
                          all->digest() == digest(state) &&
                          all->value_bytes() == key_size(state).bytes;
    return is_sound ? std::optional(std::move(state)) : std::nullopt;
  }

  /// Returns the ranges of primary keys that cannot be read.
  std::vector<pages::Gap> gaps(const State& head) {
    const auto cache = std::make_shared<pages::PageCache>(*this, 0);
    pages::Inspection read;
    types::StoredCollection::open(head, *cache).value().primary().inspect(&read);
    return read.gaps;
  }

  pages::FileId id = 0;
  std::set<pages::PageNumber> damaged;  // The pages that fail their checksum.
  std::map<pages::PageNumber, Value> contents;
};

}  // namespace kindred::sim
