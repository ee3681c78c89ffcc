#include "replication/types/items.h"

#include "replication/types/packing.h"

namespace kindred::types {
namespace {

constexpr uint32_t kMissing = UINT32_MAX;

}  // namespace

void ItemWriter::add(std::string_view item) {
  put_bytes(&bytes_, item);
}

void ItemWriter::add_missing() {
  put(&bytes_, kMissing);
}

size_t ItemReader::count() const {
  PackedDecoder decoder(rest_);
  size_t count = 0;
  for (; !decoder.at_end(); ++count) {
    if (const auto size = decoder.fixed<uint32_t>(); size != kMissing) {
      decoder.raw(size);
    }
  }
  return decoder.ok() ? count : 0;
}

std::optional<std::string_view> ItemReader::next() {
  PackedDecoder decoder(rest_);
  const auto size = decoder.fixed<uint32_t>();
  const std::string_view item = size == kMissing ? std::string_view() : decoder.raw(size);
  rest_ = decoder.rest();
  return size == kMissing ? std::nullopt : std::optional(item);
}

std::vector<std::string_view> split_items(std::string_view bytes) {
  ItemReader reader(bytes);
  std::vector<std::string_view> items(reader.count());
  for (std::string_view& item : items) {
    item = reader.next().value_or(std::string_view());
  }
  return items;
}

}  // namespace kindred::types
