#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/storage/split/split_index.h"

namespace kindred::storage {

/// Returns true if the write holds a large collection or an incremental update to one. Such a write
/// must be expanded into one engine record per element.
bool needs_splitting(std::string_view key, std::string_view value);

/// Rewrites a batch so that each large collection is stored as a head record with its metadata,
/// plus one record per element. The caller must hold the mutex that guards the index.
/// Only the constructor and write_new_elements(), which are slow, run without the mutex.
class BatchRewriter {
 public:
  /// `batch` must outlive this object.
  BatchRewriter(plugins::Engine& engine, SplitIndex& index, const plugins::WriteBatch& batch);

  plugins::Status prepare();
  /// Writes the elements of the collections that this batch creates or rewrites entirely. Readers
  /// do not see them until the collection's head (metadata) record is written with the rest of the
  /// batch.
  plugins::Status write_new_elements();
  const plugins::WriteBatch& rest() const { return out_; }
  std::vector<std::string> keys() const;
  /// Returns the total number of engine puts and deletes.
  size_t size() const;
  /// Updates the index of split collections after the write has succeeded.
  void finish();
  /// Handles a failed write. The engine may have applied it anyway, so the affected collections are
  /// marked to have their metadata read again before their next write.
  void mark_uncertain();

 private:
  using Split = SplitIndex::Split;

  struct NewGeneration {
    std::string key;  // The engine key of the collection.
    uint32_t number = 0;
    State state;
  };

  /// Adds the engine writes for one operation of the batch. If the operation stores a large
  /// collection, `collection` is the decoded collection. Otherwise `collection` is empty.
  plugins::Status add(const plugins::WriteBatch::Operation& operation, State collection);
  plugins::Status resolve_uncertain(const std::string& record_key);
  std::optional<Split> find(const std::string& key) const;
  void retire_generation(const std::string& key);
  void put_head(const std::string& key, const Split& split, const State& state);
  void put_element(const std::string& key, const Sibling& sibling, Split* split,
                   plugins::WriteBatch* to);
  void remove_element(const std::string& key, const Dot& dot, bool is_read, Split* split);
  plugins::Status put_collection(const std::string& key, State state);
  /// Lists the dots (unique write IDs) of a collection's stored elements in ascending order.
  plugins::Status find_elements(const std::string& key, uint32_t generation,
                                std::vector<Dot>* dots);
  /// Replaces a stored collection with `state` by adding and removing only the elements that
  /// differ. The parameter `stored_dots` lists the IDs of the elements that are currently stored.
  void put_difference(const std::string& key, Split split, const std::vector<Dot>& stored_dots,
                      const State& state);
  /// Reads a key that is stored as a single record, including the effect of earlier operations in
  /// this batch.
  plugins::Status get_unsplit(const std::string& key, std::string* record) const;
  plugins::Status change(const std::string& key, std::string_view bytes);
  /// Applies an incremental update to a collection that is stored as a single record. A large
  /// collection is stored that way if its key is too long, or if an older release wrote it.
  plugins::Status change_unsplit(const std::string& key, const std::vector<Dot>& removed,
                                 const State& change);
  /// Copies the element at `element_key_`, which is about to be removed, to the reads of the
  /// collection that are in progress. They then still see a consistent snapshot.
  void keep_for_readers(const std::string& key, uint64_t change);

  plugins::Engine& engine_;
  SplitIndex& index_;
  const plugins::WriteBatch& batch_;
  std::map<size_t, State>
      collections_;  // The decoded large collections, by operation index in the batch.
  plugins::WriteBatch out_;
  std::map<std::string, std::optional<Split>> staged_;
  std::deque<NewGeneration> new_generations_;
  /// The collections that this batch deletes or rewrites. Their old elements are removed later, so
  /// each is listed with the version number (generation) in those elements' engine keys.
  std::vector<std::pair<std::string, uint32_t>> retired_generations_;
  std::string bytes_;
  std::string element_key_;
};

}  // namespace kindred::storage
