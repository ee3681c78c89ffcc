#include "plugins/lmdb/long_keys.h"
#include "plugins/api/files.h"

#include <algorithm>

namespace kindred::plugins::lmdb {
namespace {

constexpr std::size_t kSizeBytes = 4;

}  // namespace

KeyLocation::KeyLocation(std::string_view key) : key_(key), in_bucket_(key.size() > kHeadBytes) {
  if (in_bucket_) {
    bucket_key_.reserve(kHeadBytes + 1);
    bucket_key_.append(key.substr(0, kHeadBytes)).push_back('\0');
    tail_ = key.substr(kHeadBytes);
  }
}

bool decode_bucket(std::string_view bytes, std::vector<LongRecord>* records) {
  records->clear();
  while (!bytes.empty()) {
    if (bytes.size() < 2 * kSizeBytes) {
      return false;
    }
    const std::size_t tail_size = read_native<std::uint32_t>(bytes.data());
    const std::size_t value_size = read_native<std::uint32_t>(&bytes[kSizeBytes]);
    bytes.remove_prefix(2 * kSizeBytes);
    if (tail_size == 0 || bytes.size() < tail_size + value_size) {
      return false;
    }
    records->push_back({bytes.substr(0, tail_size), bytes.substr(tail_size, value_size)});
    bytes.remove_prefix(tail_size + value_size);
  }
  return !records->empty();
}

std::string encode_bucket(const std::vector<LongRecord>& records) {
  std::string bytes;
  std::size_t total = 0;
  for (const LongRecord& record : records) {
    total += 2 * kSizeBytes + record.tail.size() + record.value.size();
  }
  bytes.reserve(total);
  for (const LongRecord& record : records) {
    append_native(&bytes, static_cast<std::uint32_t>(record.tail.size()));
    append_native(&bytes, static_cast<std::uint32_t>(record.value.size()));
    bytes.append(record.tail).append(record.value);
  }
  return bytes;
}

std::vector<LongRecord>::iterator find_tail(std::vector<LongRecord>& records,
                                            std::string_view tail) {
  return std::ranges::lower_bound(records, tail, {}, &LongRecord::tail);
}

}  // namespace kindred::plugins::lmdb
