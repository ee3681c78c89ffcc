#pragma once

#include <boost/intrusive/set.hpp>
#include <boost/intrusive/unordered_set.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace kindred::plugins::memory {

using UncheckedLinks = boost::intrusive::link_mode<boost::intrusive::normal_link>;

// A key and its value in one allocation: this header, the key, and then either the value's bytes or
// a pointer to a buffer shared with the server. The base classes link it into a RecordIndex.
class Record
    : public boost::intrusive::set_base_hook<UncheckedLinks, boost::intrusive::optimize_size<true>>,
      public boost::intrusive::unordered_set_base_hook<UncheckedLinks> {
 public:
  struct Deleter {
    void operator()(Record* record) const noexcept;
  };
  using Ptr = std::unique_ptr<Record, Deleter>;

  // Creates a record, or throws std::bad_alloc. The value is copied unless `value_owner` is set, in
  // which case that pointer keeps the value's bytes alive.
  static Ptr make(std::string_view key, std::string_view value,
                  const std::shared_ptr<const void>& value_owner = nullptr);
  static std::uint32_t hash_of(std::string_view key);

  Record(const Record&) = delete;
  Record& operator=(const Record&) = delete;

  std::uint32_t hash() const { return hash_; }
  std::string_view key() const { return {payload(), key_size_}; }
  std::string_view value() const {
    return {is_shared_ ? shared_value()->get() : payload() + key_size_, value_size_};
  }
  std::size_t data_bytes() const { return std::size_t{key_size_} + value_size_; }
  // Replaces the value if the new one needs an allocation of the same size, and returns whether it
  // did. `value` may point into this record.
  bool overwrite(std::string_view value);

 private:
  using SharedValue = std::shared_ptr<const char>;

  Record() = default;
  char* payload() const {
    return reinterpret_cast<char*>(const_cast<Record*>(this)) + sizeof(Record);
  }
  SharedValue* shared_value() const;

  std::uint32_t hash_ = 0;
  std::uint32_t key_size_ = 0;
  std::uint32_t value_size_ = 0;
  bool is_shared_ = false;
};

// Owns the memory engine's records. Each is in a hash table for point lookups and in a tree for
// scans. Both containers are intrusive, so no change to the index can fail. Not thread-safe.
class RecordIndex {
 public:
  ~RecordIndex();

  // Returns the record for `key`, or null.
  Record* find(std::string_view key) { return find(key, Record::hash_of(key)); }
  // Prefetches the memory that find() will access for these keys, so that cache misses overlap.
  void prefetch(std::span<const std::string_view> keys);
  // These return iterators over the records in key order.
  auto lower_bound(std::string_view key) { return tree_.lower_bound(key); }
  auto end() { return tree_.end(); }

  // Adds a record, replacing any record with the same key.
  void put(Record::Ptr owned);
  // Changes the value of an existing key without allocating. Returns false if that is not possible.
  bool overwrite(std::string_view key, std::string_view value);
  // Removes and frees a record. Iterators to other records stay valid.
  void erase(Record& record);

  std::size_t size() const { return tree_.size(); }
  // Returns the total size of all keys and values.
  std::uint64_t data_bytes() const { return data_bytes_; }

 private:
  struct KeyOf {
    using type = std::string_view;
    type operator()(const Record& record) const { return record.key(); }
  };
  struct StoredHash {
    std::size_t operator()(const Record& record) const { return record.hash(); }
  };
  struct SameKey {
    bool operator()(const Record& a, const Record& b) const {
      return a.hash() == b.hash() && a.key() == b.key();
    }
  };
  using HashSet = boost::intrusive::unordered_set<Record, boost::intrusive::hash<StoredHash>,
                                                  boost::intrusive::equal<SameKey>,
                                                  boost::intrusive::power_2_buckets<true>>;
  using Buckets = std::vector<HashSet::bucket_type>;

  struct Table {
    static constexpr std::size_t kBucketsMin = 8;
    void resize_if_needed();
    std::size_t bucket_of(std::uint32_t hash) const { return hash & (buckets.size() - 1); }

    Buckets buckets = Buckets(kBucketsMin);
    HashSet records{HashSet::bucket_traits(buckets.data(), buckets.size())};
  };

  Record* find(std::string_view key, std::uint32_t hash);
  Table& table_of(std::uint32_t hash) { return tables_[hash >> 24]; }

  // The top byte of a key's hash selects its table. Rehashing a single table with millions of keys
  // would stall the worker.
  std::array<Table, 256> tables_;
  boost::intrusive::set<Record, boost::intrusive::key_of_value<KeyOf>> tree_;
  std::uint64_t data_bytes_ = 0;
};

}  // namespace kindred::plugins::memory
