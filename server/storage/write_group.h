#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <memory_resource>
#include <string_view>
#include <vector>

#include "protocol/record/record.h"
#include "replication/causal/value.h"
#include "replication/ports/ports.h"
#include "server/storage/range_scan.h"

namespace kindred {

/// A state whose record is made by the thread that writes it.
struct UnencodedRecord {
  KeyRef key;  // its hash alone
  State state;
  std::shared_ptr<const Collection> collection = nullptr;  // in its place
};

/// One write on its way to the engine.
struct GroupedWrite {
  std::string_view stored_key;
  Value record;  // empty: the key is erased
  Durability durability = Durability::kMemory;
  bool is_quarantine = false;  // the record is put aside
  bool is_change = false;      // `record` is what becomes of the one before (StateStore::amend())
  bool holds_loads = false;    // of its key, until the engine has it: a change, or no record yet
  bool is_void = false;        // a change of what the engine refused
  bool wants_answer = false;
  StoreToken token = 0;
  const UnencodedRecord* unencoded = nullptr;  // in place of `record`; never in a group

  /// `record`, or a copy of the state's values where it is yet to be made.
  Value encoded() const;
};

/// A range that is read behind a group's writes.
struct RangeAsked {
  StoreToken token = 0;
  RangeRead read;
};

/// What a worker wrote while its writer thread was busy: the engine gets it as one batch, and loads
/// see it meanwhile. Filled and settled by the worker; between, both threads only read it. Its
/// memory is used again, so a write costs two copies and no allocation.
class WriteGroup {
 public:
  WriteGroup();
  WriteGroup(const WriteGroup&) = delete;
  WriteGroup& operator=(const WriteGroup&) = delete;

  /// Copies the key, and the record where it is borrowed.
  void add(const GroupedWrite& write);
  /// The last write of the key that is not settled; null: none. Stays where it is until the next
  /// add(), its bytes until clear().
  const GroupedWrite* find(std::string_view stored_key) const;

  size_t size() const { return writes_.size(); }
  const GroupedWrite& operator[](size_t index) const { return writes_[index].write; }
  bool empty() const { return writes_.empty() && ranges.empty(); }
  /// Makes void the changes of the key that come before a full record of it. True where there is
  /// such a record.
  bool give_up_changes(std::string_view stored_key);
  /// The first `count` writes are over: find() passes them by.
  void settle(size_t count) { settled_ = count; }
  void clear();

  std::vector<RangeAsked> ranges;  // the writer takes them

 private:
  struct Entry {
    GroupedWrite write;
    uint32_t hash = 0;
    uint32_t older = 0;  // the entry before in its bucket, from 1; 0: none
  };

  std::string_view copy(std::string_view bytes);
  void enter(size_t index);

  std::unique_ptr<std::byte[]> first_bytes_;
  std::pmr::monotonic_buffer_resource memory_;
  std::vector<Entry> writes_;
  std::vector<uint32_t> buckets_;  // a power of two; the newest entry of each, from 1; 0: none
  size_t settled_ = 0;
  bool has_changes_ = false;
};

}  // namespace kindred
