#include "server/storage/split/batch_rewriter.h"

#include <algorithm>

#include "protocol/record/record.h"

namespace kindred::storage {

namespace {

using plugins::Status;
using plugins::StatusCode;
using plugins::WriteBatch;

// When an entire collection is written, its elements go to the engine in batches of about this
// size.
constexpr size_t kElementBatchBytes = size_t{1} << 20;
/// If an overwrite adds or removes more elements than this, the entire collection is rewritten
/// instead of being updated in place.
constexpr size_t kDifferingMax = 32'768;
/// Collections with longer keys are not split into one record per element. The LMDB engine combines
/// all keys that share their first 510 bytes into one record, so the elements would end up together
/// anyway.
constexpr size_t kKeyBytesMax = 400;

bool has_many_elements(std::string_view key, std::string_view record) {
  return record::has_kind(key, record::StoredKind::kRecord) && key.size() <= kKeyBytesMax &&
         record::sibling_count(record) >= kManyElements;
}

/// Returns true if the record is a collection that is large enough to be stored as one record per
/// element.
bool is_large_collection(std::string_view key, std::string_view record) {
  constexpr size_t kElementBytesMin = 2;
  return record.size() > kManyElements * kElementBytesMin && has_many_elements(key, record);
}

}  // namespace

bool needs_splitting(std::string_view key, std::string_view value) {
  return record::has_kind(key, record::StoredKind::kChange) || is_large_collection(key, value);
}

BatchRewriter::BatchRewriter(plugins::Engine& engine, SplitIndex& index, const WriteBatch& batch)
    : engine_(engine), index_(index), batch_(batch) {
  size_t position = 0;
  for (const WriteBatch::Operation operation : batch) {
    if (State state;
        operation.kind == WriteBatch::Kind::kPut &&
        is_large_collection(operation.key, operation.value) &&
        record::decode_record(record::key_with_hash(operation.key), operation.value, &state) &&
        state.round == 0) {
      collections_.emplace(position, std::move(state));
    }
    ++position;
  }
}

Status BatchRewriter::prepare() {
  size_t position = 0;
  for (const WriteBatch::Operation operation : batch_) {
    const auto collection = collections_.extract(position++);
    if (Status status = add(operation, collection ? std::move(collection.mapped()) : State());
        !status.ok()) {
      return status;
    }
  }
  return Status();
}

Status BatchRewriter::write_new_elements() {
  WriteBatch elements;
  for (const NewGeneration& generation : new_generations_) {
    Split split{.generation = generation.number};
    for (const Sibling& sibling : generation.state.siblings) {
      put_element(generation.key, sibling, &split, &elements);
      if (elements.payload_bytes() < kElementBatchBytes &&
          split.count < generation.state.siblings.size()) {
        continue;
      }
      if (Status status = engine_.apply(elements, plugins::Durability::kAsync); !status.ok()) {
        return status;
      }
      elements.clear();
    }
  }
  return Status();
}

Status BatchRewriter::add(const WriteBatch::Operation& operation, State collection) {
  const bool is_change = record::has_kind(operation.key, record::StoredKind::kChange);
  const std::string key =
      is_change ? record::record_key_of(operation.key) : std::string(operation.key);
  if (index_.uncertain.contains(key) && !staged_.contains(key)) {
    if (Status status = resolve_uncertain(key); !status.ok()) {
      return status;
    }
  }
  if (is_change) {
    return change(key, operation.value);
  }
  if (!collection.never_written()) {
    return put_collection(key, std::move(collection));
  }
  retire_generation(key);
  if (operation.kind == WriteBatch::Kind::kPut) {
    out_.put(key, operation.value);
  } else {
    out_.remove(key);
  }
  return Status();
}

/// Reads a collection's metadata record to determine whether a failed write took effect, and
/// schedules the elements that are no longer in use for removal.
Status BatchRewriter::resolve_uncertain(const std::string& record_key) {
  std::string record;
  record::CollectionHead head;
  Status status = engine_.get(record_key, &record);
  if (!status.ok() && !status.not_found()) {
    return status;
  }
  const bool is_split =
      status.ok() && record::decode_collection_head(record::hash_in(record_key), record, &head);
  if (is_split) {
    index_.splits[record_key] = {head.generation, head.change, head.count, head.sum};
  }
  const auto entry = index_.uncertain.extract(record_key);
  for (const uint32_t generation : entry.mapped()) {
    if (!is_split || generation != head.generation) {
      index_.garbage.push_back({record_key, record::elements_range(record_key, generation)});
    }
  }
  return Status();
}

std::vector<std::string> BatchRewriter::keys() const {
  std::vector<std::string> keys;
  for (const auto& [key, split] : staged_) {
    keys.push_back(key);
  }
  return keys;
}

size_t BatchRewriter::size() const {
  size_t size = out_.size();
  for (const NewGeneration& generation : new_generations_) {
    size += generation.state.siblings.size();
  }
  return size;
}

void BatchRewriter::finish() {
  for (auto& [key, split] : staged_) {
    if (split) {
      index_.splits.insert_or_assign(key, *split);
    } else {
      index_.splits.erase(key);
    }
  }
  for (auto& [key, generation] : retired_generations_) {
    index_.garbage.push_back({key, record::elements_range(key, generation)});
  }
}

void BatchRewriter::mark_uncertain() {
  for (const auto& [key, split] : staged_) {
    std::vector<uint32_t>& generations = index_.uncertain[key];
    if (const auto before = index_.splits.find(key); before != index_.splits.end()) {
      generations.push_back(before->second.generation);
      index_.splits.erase(before);
    }
  }
  for (const NewGeneration& generation : new_generations_) {
    index_.uncertain[generation.key].push_back(generation.number);
  }
}

std::optional<SplitIndex::Split> BatchRewriter::find(const std::string& key) const {
  if (const auto staged = staged_.find(key); staged != staged_.end()) {
    return staged->second;
  }
  const auto split = index_.splits.find(key);
  return split == index_.splits.end() ? std::nullopt : std::optional(split->second);
}

void BatchRewriter::retire_generation(const std::string& key) {
  if (const std::optional<Split> split = find(key)) {
    retired_generations_.emplace_back(key, split->generation);
    staged_[key] = std::nullopt;
  }
}

void BatchRewriter::put_head(const std::string& key, const Split& split, const State& state) {
  record::CollectionHead head;
  head.generation = split.generation;
  head.change = split.change;
  head.count = split.count;
  head.sum = split.sum;
  head.state.context = state.context;
  head.state.floor = state.floor;
  record::encode_collection_head(record::hash_in(key), head, &bytes_);
  out_.put(key, bytes_);
  staged_[key] = split;
}

void BatchRewriter::put_element(const std::string& key, const Sibling& sibling, Split* split,
                                WriteBatch* to) {
  record::encode_element_key(key, split->generation, sibling.dot, &element_key_);
  record::encode_element(sibling, &bytes_);
  to->put(element_key_, bytes_);
  ++split->count;
  split->sum += digest_of(sibling.dot);
}

void BatchRewriter::remove_element(const std::string& key, const Dot& dot, bool is_read,
                                   Split* split) {
  record::encode_element_key(key, split->generation, dot, &element_key_);
  if (is_read) {
    keep_for_readers(key, split->change);
  }
  out_.remove(element_key_);
  --split->count;
  split->sum -= digest_of(dot);
}

Status BatchRewriter::put_collection(const std::string& key, State state) {
  const std::optional<Split> before = find(key);
  if (before && !staged_.contains(key) && before->count <= state.siblings.size() + kDifferingMax) {
    std::vector<Dot> stored_dots;
    if (Status status = find_elements(key, before->generation, &stored_dots); !status.ok()) {
      return status;
    }
    const auto shared = static_cast<size_t>(std::ranges::count_if(
        stored_dots, [&state](const Dot& dot) { return state.find(dot) != nullptr; }));
    const bool is_intact = stored_dots.size() == before->count;
    if (is_intact && stored_dots.size() + state.siblings.size() - 2 * shared <= kDifferingMax) {
      put_difference(key, *before, stored_dots, state);
      return Status();
    }
  }
  retire_generation(key);
  Split split;
  split.generation = ++index_.last_generation;
  split.count = state.siblings.size();
  for (const Sibling& sibling : state.siblings) {
    split.sum += digest_of(sibling.dot);
  }
  put_head(key, split, state);
  new_generations_.push_back({key, split.generation, std::move(state)});
  return Status();
}

Status BatchRewriter::find_elements(const std::string& key, uint32_t generation,
                                    std::vector<Dot>* dots) {
  const record::StoredKeyRange range = record::elements_range(key, generation);
  return engine_.scan(range.begin, range.end, [&](std::string_view stored, std::string_view) {
    uint32_t element_generation = 0;
    if (!record::decode_element_key(stored, &bytes_, &element_generation, &dots->emplace_back())) {
      dots->pop_back();
    }
    return true;
  });
}

void BatchRewriter::put_difference(const std::string& key, Split split,
                                   const std::vector<Dot>& stored_dots, const State& state) {
  ++split.change;
  const bool is_read = index_.is_being_read(key);
  auto old = stored_dots.begin();
  for (const Sibling& sibling : state.siblings) {
    for (; old != stored_dots.end() && *old < sibling.dot; ++old) {
      remove_element(key, *old, is_read, &split);
    }
    if (old != stored_dots.end() && *old == sibling.dot) {
      ++old;
    } else {
      put_element(key, sibling, &split, &out_);
    }
  }
  for (; old != stored_dots.end(); ++old) {
    remove_element(key, *old, is_read, &split);
  }
  put_head(key, split, state);
}

Status BatchRewriter::change(const std::string& key, std::string_view bytes) {
  std::vector<Dot> removed;
  State state;
  if (!record::decode_collection_change(record::hash_in(key), bytes, &removed, &state)) {
    return Status(StatusCode::kInvalidArgument, "could not decode a collection update");
  }
  std::optional<Split> split = find(key);
  if (!split) {
    return change_unsplit(key, removed, state);
  }
  ++split->change;
  const bool is_read = index_.is_being_read(key);
  for (const Dot& dot : removed) {
    remove_element(key, dot, is_read, &*split);
  }
  for (const Sibling& sibling : state.siblings) {
    put_element(key, sibling, &*split, &out_);
  }
  put_head(key, *split, state);
  return Status();
}

Status BatchRewriter::get_unsplit(const std::string& key, std::string* record) const {
  std::optional<WriteBatch::Operation> last;
  for (const WriteBatch::Operation operation : out_) {
    if (operation.key == key) {
      last = operation;
    }
  }
  if (!last) {
    return engine_.get(key, record);
  }
  record->assign(last->value);
  return last->kind == WriteBatch::Kind::kPut ? Status() : Status(StatusCode::kNotFound);
}

Status BatchRewriter::change_unsplit(const std::string& key, const std::vector<Dot>& removed,
                                     const State& change) {
  std::string record;
  State state;
  const Status found = get_unsplit(key, &record);
  if (!found.ok() || !record::decode_record(record::key_with_hash(key), record, &state)) {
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
  record::encode_record(record::key_with_hash(key), state, &full_record);
  if (is_large_collection(key, full_record)) {
    state.own();
    return put_collection(key, std::move(state));
  }
  out_.put(key, full_record);
  return Status();
}

void BatchRewriter::keep_for_readers(const std::string& key, uint64_t change) {
  std::string value;
  if (!engine_.get(element_key_, &value).ok()) {
    // The element cannot be read. A reader that needs it will find too few elements and report the
    // collection as corrupt.
    return;
  }
  const auto [first, last] = index_.readers.equal_range(key);
  for (auto reader = first; reader != last; ++reader) {
    reader->second->removed.push_back({change, element_key_, value});
  }
}

}  // namespace kindred::storage
