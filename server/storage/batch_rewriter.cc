#include "server/storage/batch_rewriter.h"

#include <algorithm>

#include "protocol/record/record.h"

namespace kindred {

namespace {

using plugins::Status;
using plugins::StatusCode;
using plugins::WriteBatch;

// When an entire collection is written, its elements go to the engine in batches of about this
// size.
constexpr size_t kAheadBytes = size_t{1} << 20;
/// If an overwrite adds or removes more elements than this, the entire collection is rewritten
/// instead of being updated in place.
constexpr size_t kDifferingMax = 32'768;
/// Collections with longer keys are not split into one record per element. The LMDB engine combines
/// all keys that share their first 510 bytes into one record, so the elements would end up together
/// anyway.
constexpr size_t kKeyBytesMax = 400;

bool has_many_elements(std::string_view key, std::string_view record) {
  return has_kind(key, StoredKind::kRecord) && key.size() <= kKeyBytesMax &&
         sibling_count(record) >= kManyElements;
}

/// Returns true if the record is a collection that is large enough to be stored as one record per
/// element.
bool is_many(std::string_view key, std::string_view record) {
  constexpr size_t kElementBytesMin = 2;
  return record.size() > kManyElements * kElementBytesMin && has_many_elements(key, record);
}

}  // namespace

bool needs_splitting(std::string_view key, std::string_view value) {
  return has_kind(key, StoredKind::kChange) || is_many(key, value);
}

SplitRecords::BatchRewriter::BatchRewriter(SplitRecords& records, const WriteBatch& batch)
    : records_(records), batch_(batch) {
  size_t place = 0;
  for (const WriteBatch::Operation operation : batch) {
    if (State state;
        operation.kind == WriteBatch::Kind::kPut && is_many(operation.key, operation.value) &&
        decode_record(key_with_hash(operation.key), operation.value, &state) && state.round == 0) {
      many_.emplace(place, std::move(state));
    }
    ++place;
  }
}

Status SplitRecords::BatchRewriter::prepare() {
  size_t place = 0;
  for (const WriteBatch::Operation operation : batch_) {
    const auto many = many_.extract(place++);
    if (Status status = add(operation, many ? std::move(many.mapped()) : State()); !status.ok()) {
      return status;
    }
  }
  return Status();
}

Status SplitRecords::BatchRewriter::write_ahead() {
  WriteBatch ahead;
  for (const NewGeneration& generation : begun_) {
    Split split{.generation = generation.number};
    for (const Sibling& sibling : generation.state.siblings) {
      put_element(generation.key, sibling, &split, &ahead);
      if (ahead.payload_bytes() < kAheadBytes && split.count < generation.state.siblings.size()) {
        continue;
      }
      if (Status status = records_.engine_->apply(ahead, plugins::Durability::kAsync);
          !status.ok()) {
        return status;
      }
      ahead.clear();
    }
  }
  return Status();
}

Status SplitRecords::BatchRewriter::add(const WriteBatch::Operation& operation, State many) {
  const bool is_change = has_kind(operation.key, StoredKind::kChange);
  const std::string key = is_change ? record_key_of(operation.key) : std::string(operation.key);
  if (records_.uncertain_.contains(key) && !staged_.contains(key)) {
    if (Status status = records_.settle(key); !status.ok()) {
      return status;
    }
  }
  if (is_change) {
    return change(key, operation.value);
  }
  if (!many.never_written()) {
    return put_many(key, std::move(many));
  }
  retire_generation(key);
  if (operation.kind == WriteBatch::Kind::kPut) {
    out_.put(key, operation.value);
  } else {
    out_.remove(key);
  }
  return Status();
}

std::vector<std::string> SplitRecords::BatchRewriter::keys() const {
  std::vector<std::string> keys;
  for (const auto& [key, split] : staged_) {
    keys.push_back(key);
  }
  return keys;
}

size_t SplitRecords::BatchRewriter::size() const {
  size_t size = out_.size();
  for (const NewGeneration& generation : begun_) {
    size += generation.state.siblings.size();
  }
  return size;
}

void SplitRecords::BatchRewriter::finish() {
  for (auto& [key, split] : staged_) {
    if (split) {
      records_.splits_.insert_or_assign(key, *split);
    } else {
      records_.splits_.erase(key);
    }
  }
  for (auto& [key, generation] : ended_) {
    records_.garbage_.push_back({key, elements_range(key, generation)});
  }
  records_.count();
}

void SplitRecords::BatchRewriter::give_up() {
  for (const auto& [key, split] : staged_) {
    std::vector<uint32_t>& generations = records_.uncertain_[key];
    if (const auto before = records_.splits_.find(key); before != records_.splits_.end()) {
      generations.push_back(before->second.generation);
      records_.splits_.erase(before);
    }
  }
  for (const NewGeneration& generation : begun_) {
    records_.uncertain_[generation.key].push_back(generation.number);
  }
  records_.count();
}

std::optional<SplitRecords::Split> SplitRecords::BatchRewriter::find(const std::string& key) const {
  if (const auto staged = staged_.find(key); staged != staged_.end()) {
    return staged->second;
  }
  const auto split = records_.splits_.find(key);
  return split == records_.splits_.end() ? std::nullopt : std::optional(split->second);
}

void SplitRecords::BatchRewriter::retire_generation(const std::string& key) {
  if (const std::optional<Split> split = find(key)) {
    ended_.emplace_back(key, split->generation);
    staged_[key] = std::nullopt;
  }
}

void SplitRecords::BatchRewriter::put_head(const std::string& key, const Split& split,
                                           const State& state) {
  CollectionHead head;
  head.generation = split.generation;
  head.change = split.change;
  head.count = split.count;
  head.sum = split.sum;
  head.state.context = state.context;
  head.state.floor = state.floor;
  encode_collection_head(hash_in(key), head, &bytes_);
  out_.put(key, bytes_);
  staged_[key] = split;
}

void SplitRecords::BatchRewriter::put_element(const std::string& key, const Sibling& sibling,
                                              Split* split, WriteBatch* to) {
  encode_element_key(key, split->generation, sibling.dot, &element_key_);
  encode_element(sibling, &bytes_);
  to->put(element_key_, bytes_);
  ++split->count;
  split->sum += digest_of(sibling.dot);
}

void SplitRecords::BatchRewriter::remove_element(const std::string& key, const Dot& dot,
                                                 bool is_read, Split* split) {
  encode_element_key(key, split->generation, dot, &element_key_);
  if (is_read) {
    keep_for_readers(key, split->change);
  }
  out_.remove(element_key_);
  --split->count;
  split->sum -= digest_of(dot);
}

Status SplitRecords::BatchRewriter::put_many(const std::string& key, State state) {
  const std::optional<Split> before = find(key);
  if (before && !staged_.contains(key) && before->count <= state.siblings.size() + kDifferingMax) {
    std::vector<Dot> there;
    if (Status status = find_elements(key, before->generation, &there); !status.ok()) {
      return status;
    }
    const auto shared =
        static_cast<size_t>(std::count_if(there.begin(), there.end(), [&state](const Dot& dot) {
          return state.find(dot) != nullptr;
        }));
    const bool is_sound = there.size() == before->count;
    if (is_sound && there.size() + state.siblings.size() - 2 * shared <= kDifferingMax) {
      put_difference(key, *before, there, state);
      return Status();
    }
  }
  retire_generation(key);
  Split split;
  split.generation = ++records_.last_generation_;
  split.count = state.siblings.size();
  for (const Sibling& sibling : state.siblings) {
    split.sum += digest_of(sibling.dot);
  }
  put_head(key, split, state);
  begun_.push_back({key, split.generation, std::move(state)});
  return Status();
}

Status SplitRecords::BatchRewriter::find_elements(const std::string& key, uint32_t generation,
                                                  std::vector<Dot>* dots) {
  const StoredKeyRange range = elements_range(key, generation);
  return records_.engine_->scan(
      range.begin, range.end, [&](std::string_view stored, std::string_view) {
        uint32_t its_life = 0;
        if (!decode_element_key(stored, &bytes_, &its_life, &dots->emplace_back())) {
          dots->pop_back();
        }
        return true;
      });
}

void SplitRecords::BatchRewriter::put_difference(const std::string& key, Split split,
                                                 const std::vector<Dot>& there,
                                                 const State& state) {
  ++split.change;
  const bool is_read = records_.is_being_read(key);
  auto old = there.begin();
  for (const Sibling& sibling : state.siblings) {
    for (; old != there.end() && *old < sibling.dot; ++old) {
      remove_element(key, *old, is_read, &split);
    }
    if (old != there.end() && *old == sibling.dot) {
      ++old;
    } else {
      put_element(key, sibling, &split, &out_);
    }
  }
  for (; old != there.end(); ++old) {
    remove_element(key, *old, is_read, &split);
  }
  put_head(key, split, state);
}

Status SplitRecords::BatchRewriter::change(const std::string& key, std::string_view bytes) {
  std::vector<Dot> removed;
  State state;
  if (!decode_collection_change(hash_in(key), bytes, &removed, &state)) {
    return Status(StatusCode::kInvalidArgument, "could not decode a collection update");
  }
  std::optional<Split> split = find(key);
  if (!split) {
    return change_unsplit(key, removed, state);
  }
  ++split->change;
  const bool is_read = records_.is_being_read(key);
  for (const Dot& dot : removed) {
    remove_element(key, dot, is_read, &*split);
  }
  for (const Sibling& sibling : state.siblings) {
    put_element(key, sibling, &*split, &out_);
  }
  put_head(key, *split, state);
  return Status();
}

Status SplitRecords::BatchRewriter::get_unsplit(const std::string& key, std::string* record) const {
  std::optional<WriteBatch::Operation> last;
  for (const WriteBatch::Operation operation : out_) {
    if (operation.key == key) {
      last = operation;
    }
  }
  if (!last) {
    return records_.engine_->get(key, record);
  }
  record->assign(last->value);
  return last->kind == WriteBatch::Kind::kPut ? Status() : Status(StatusCode::kNotFound);
}

Status SplitRecords::BatchRewriter::change_unsplit(const std::string& key,
                                                   const std::vector<Dot>& removed,
                                                   const State& change) {
  std::string record;
  State state;
  const Status found = get_unsplit(key, &record);
  if (!found.ok() || !decode_record(key_with_hash(key), record, &state)) {
    return found.ok() || found.not_found()
               ? Status(StatusCode::kInvalidArgument,
                        "the collection to update is missing or corrupt")
               : found;
  }
  std::vector<const Sibling*> added;
  for (const Sibling& sibling : change.siblings) {
    added.push_back(&sibling);
  }
  State head;
  head.context = change.context;
  head.floor = change.floor;
  CollectionChange{head, removed, added}.apply_to(&state);
  std::string full_record;
  encode_record(key_with_hash(key), state, &full_record);
  if (is_many(key, full_record)) {
    state.own();
    return put_many(key, std::move(state));
  }
  out_.put(key, full_record);
  return Status();
}

void SplitRecords::BatchRewriter::keep_for_readers(const std::string& key, uint64_t change) {
  std::string value;
  if (!records_.engine_->get(element_key_, &value).ok()) {
    // The element cannot be read. A reader that needs it will find too few elements and report the
    // collection as corrupt.
    return;
  }
  const auto [first, last] = records_.readers_.equal_range(key);
  for (auto reader = first; reader != last; ++reader) {
    reader->second->removed.push_back({change, element_key_, value});
  }
}

}  // namespace kindred
