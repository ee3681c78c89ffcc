// Fuzzes the pages and heads of large collections.

#include <cstdlib>
#include <string>

#include "protocol/record/page_record.h"
#include "protocol/record/record.h"
#include "replication/base/bytes.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::pages {
namespace {

/// Has no pages, so every read of an opened collection must end in a fault.
struct NoPages final : PageReader {
  PageStatus read_page(FileId, PageNumber, bool, Value*) override { return PageStatus::kCorrupt; }
};

void require(bool holds) {
  if (!holds) {
    std::abort();
  }
}

/// Returns the reference that a parent would hold, because a fuzzer cannot guess its sum.
Subtree reference_to(std::string_view bytes) {
  ByteReader reader(bytes);
  Subtree subtree;
  const bool is_leaf = reader.varint() == 0;
  subtree.saved_in = reader.varint();
  reader.varint();
  for (Dot previous; !reader.at_end();) {
    if (is_leaf) {
      const LeafEntry entry{reader.sized(), {reader.u64(), reader.u64()}, reader.sized()};
      subtree.include(entry.dot);
    } else {
      const Subtree child = Subtree::decode(&previous, reader);
      subtree.include(child.count, child.sum, child.oldest, child.newest);
    }
  }
  return subtree;
}

void check_page(std::string_view bytes) {
  const Subtree subtree = reference_to(bytes);
  if (const SharedPage page = Page::decode(Value::copied(bytes), subtree)) {
    require(page->is_leaf() ? page->lower_bound("m") <= page->size()
                            : page->child_for("m") < page->size());
    require(Page::decode(Page(*page).encode(), subtree) != nullptr);
  }
}

void check_head(std::string_view bytes) {
  NoPages reader;
  const auto cache = std::make_shared<PageCache>(reader, 0);
  State head;
  head.context.raise(1, 1);
  head.siblings.push_back({.dot = {1, 1}, .value = Value::borrowed(bytes), .type = kTypeHead});
  if (const auto all = types::StoredCollection::open(head, *cache)) {
    require(all->file() == types::StoredCollection::file_of(head));
    require(!all->summary().siblings.empty());
    require(run_blocking([&all] { static_cast<void>(all->primary().at(0)); }) ==
            PageStatus::kCorrupt);
  }
}

void check_rows(std::string_view bytes) {
  std::string row;
  record::encode_page_row("key", bytes, &row);
  require(record::decode_page_row("key", row) == bytes);
}

}  // namespace

}  // namespace kindred::pages

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  kindred::pages::check_page(input);
  kindred::pages::check_head(input);
  kindred::pages::check_rows(input);
  return 0;
}
