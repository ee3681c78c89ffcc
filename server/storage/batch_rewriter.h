#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/storage/split_records.h"

namespace kindred {

/// Returns true if the write is a collection change or a large collection, and must be expanded
/// into element records.
bool needs_splitting(std::string_view key, std::string_view value);

/// Expands a batch into writes of head and element records. Methods that access shared state
/// require the SplitRecords mutex. The slow ones, the constructor and write_ahead(), run without
/// it.
class SplitRecords::BatchRewriter {
 public:
  /// `batch` must outlive this object.
  BatchRewriter(SplitRecords& records, const plugins::WriteBatch& batch);

  plugins::Status prepare();
  /// Writes the elements of new generations. They stay invisible until their head is written.
  plugins::Status write_ahead();
  const plugins::WriteBatch& rest() const { return out_; }
  std::vector<std::string> keys() const;
  /// Returns the total number of engine puts and deletes.
  size_t size() const;
  /// Updates the index of split collections after the write has succeeded.
  void finish();
  /// Marks the affected collections as uncertain after a failed write, which may still have been
  /// applied.
  void give_up();

 private:
  struct NewGeneration {
    std::string key;  // The engine key of the collection.
    uint32_t number = 0;
    State state;
  };

  /// Expands one operation. `many` is its decoded value if that has to be split, otherwise an empty
  /// state.
  plugins::Status add(const plugins::WriteBatch::Operation& operation, State many);
  std::optional<Split> find(const std::string& key) const;
  void retire_generation(const std::string& key);
  void put_head(const std::string& key, const Split& split, const State& state);
  void put_element(const std::string& key, const Sibling& sibling, Split* split,
                   plugins::WriteBatch* to);
  void remove_element(const std::string& key, const Dot& dot, bool is_read, Split* split);
  plugins::Status put_many(const std::string& key, State state);
  /// Lists the dots of the stored elements in ascending order.
  plugins::Status find_elements(const std::string& key, uint32_t generation,
                                std::vector<Dot>* dots);
  /// Overwrites a collection by writing only the elements that differ from the stored ones in
  /// `there`.
  void put_difference(const std::string& key, Split split, const std::vector<Dot>& there,
                      const State& state);
  /// Reads an unsplit record, including the effect of earlier operations in this batch.
  plugins::Status get_unsplit(const std::string& key, std::string* record) const;
  plugins::Status change(const std::string& key, std::string_view bytes);
  /// Applies a change to a collection stored as one record, because its key is too long to split or
  /// an older release wrote it.
  plugins::Status change_unsplit(const std::string& key, const std::vector<Dot>& removed,
                                 const State& change);
  /// Saves the element at element_key_ for concurrent readers before it is removed.
  void keep_for_readers(const std::string& key, uint64_t change);

  SplitRecords& records_;
  const plugins::WriteBatch& batch_;
  std::map<size_t, State> many_;  // The decoded large collections, by operation index in the batch.
  plugins::WriteBatch out_;
  std::map<std::string, std::optional<Split>> staged_;
  std::deque<NewGeneration> begun_;
  /// The engine key and number of each generation that this batch makes obsolete.
  std::vector<std::pair<std::string, uint32_t>> ended_;
  std::string bytes_;
  std::string element_key_;
};

}  // namespace kindred
