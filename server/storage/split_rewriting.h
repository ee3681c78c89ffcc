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

/// Whether the engine can't take such a write as it is.
bool is_in_parts(std::string_view key, std::string_view value);

/// Makes of a batch one that the engine understands. Under the lock, but for what takes long:
/// the constructor and write_ahead().
class SplitRecords::Rewriting {
 public:
  /// `batch` outlives this.
  Rewriting(SplitRecords& records, const plugins::WriteBatch& batch);

  plugins::Status prepare();
  /// Writes the elements of new lives, which nobody sees yet.
  plugins::Status write_ahead();
  const plugins::WriteBatch& rest() const { return out_; }
  std::vector<std::string> keys() const;
  /// How many records the engine is to write or remove.
  size_t size() const;
  /// The engine has it all.
  void finish();
  /// The engine failed, and may have it all the same.
  void give_up();

 private:
  struct Life {
    std::string key;  // of its record
    uint32_t number = 0;
    State state;
  };

  /// `many`: what it puts, where that is to be kept in parts; else never written.
  plugins::Status add(const plugins::WriteBatch::Operation& operation, State many);
  std::optional<Split> find(const std::string& key) const;
  void end_life(const std::string& key);
  void put_head(const std::string& key, const Split& split, const State& state);
  void put_element(const std::string& key, const Sibling& sibling, Split* split,
                   plugins::WriteBatch* to);
  void remove_element(const std::string& key, const Dot& dot, bool is_read, Split* split);
  plugins::Status put_many(const std::string& key, State state);
  /// The dots of the elements that the engine has, ascending.
  plugins::Status find_elements(const std::string& key, uint32_t life, std::vector<Dot>* dots);
  /// A full record over one that is much the same: what differs is written.
  void put_difference(const std::string& key, Split split, const std::vector<Dot>& there,
                      const State& state);
  /// A record that is kept unsplit, as the batch has left it so far.
  plugins::Status get_unsplit(const std::string& key, std::string* record) const;
  plugins::Status change(const std::string& key, std::string_view bytes);
  /// It is kept unsplit: by the version before, or as its key is long.
  plugins::Status change_unsplit(const std::string& key, const std::vector<Dot>& removed,
                                 const State& change);
  /// The element of element_key_.
  void keep_for_readers(const std::string& key, uint64_t change);

  SplitRecords& records_;
  const plugins::WriteBatch& batch_;
  std::map<size_t, State> many_;  // by the place of their operations in it
  plugins::WriteBatch out_;
  std::map<std::string, std::optional<Split>> staged_;
  std::deque<Life> begun_;
  std::vector<std::pair<std::string, uint32_t>> ended_;  // lives, by the key of their record
  std::string bytes_;
  std::string element_key_;
};

}  // namespace kindred
