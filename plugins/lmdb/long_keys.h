// Works around LMDB's key limit of 511 bytes while preserving key order.
//
// Keys of up to 510 bytes are stored unchanged. A longer key is split into a 510-byte head and a
// tail. All keys with the same head share one LMDB record, called a bucket, whose key is the head
// followed by a zero byte. The bucket therefore sorts directly after the head itself.
//
// A bucket holds entries sorted by tail. Each is encoded as tail size (u32), value size (u32), tail
// and value, with little-endian sizes.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::plugins::lmdb {

inline constexpr std::size_t kHeadBytes = 510;

// Maps a key to the LMDB record that stores it. The key must not be empty and must outlive this
// object.
class KeyLocation {
 public:
  explicit KeyLocation(std::string_view key);

  // Returns the key to pass to LMDB. The view is valid for the lifetime of this object.
  std::string_view stored_key() const { return in_bucket_ ? bucket_key_ : key_; }
  bool in_bucket() const { return in_bucket_; }
  // Returns the part of a long key after its first kHeadBytes bytes, or an empty view for a short
  // key.
  std::string_view tail() const { return tail_; }

 private:
  std::string_view key_;
  std::string_view tail_;
  std::string bucket_key_;
  bool in_bucket_;
};

// Returns true if `stored_key` identifies a bucket: an LMDB record that holds all long keys with
// the same first kHeadBytes bytes.
inline bool is_bucket(std::string_view stored_key) {
  return stored_key.size() > kHeadBytes;
}

struct LongRecord {
  std::string_view tail;
  std::string_view value;
};

// Decodes a bucket into sorted views of `bytes`. Returns false if it is malformed.
[[nodiscard]] bool decode_bucket(std::string_view bytes, std::vector<LongRecord>* records);
std::string encode_bucket(const std::vector<LongRecord>& records);

// Returns the record whose key suffix equals `tail`, or the position at which to insert it.
std::vector<LongRecord>::iterator find_tail(std::vector<LongRecord>& records,
                                            std::string_view tail);

}  // namespace kindred::plugins::lmdb
