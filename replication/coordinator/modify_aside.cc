// A change of a large value copies it. That is done on another thread, while the shard serves
// others (docs/design/large-values.md).
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "replication/coordinator/modify_batches.h"
#include "replication/types/transaction.h"

namespace kindred {

namespace {

/// Two nodes that serve the key could outrun each other for ever.
constexpr uint32_t kAsideTriesMax = 3;

/// A BatchInput with all that it points to: requests may end while the other thread works.
class OwnedInput {
 public:
  explicit OwnedInput(const BatchInput& input) : input_(input), keys_(input.keys.size()) {
    for (size_t i = 0; i < keys_.size(); ++i) {
      BatchInput::Key& key = input_.keys[i];
      keys_[i].key.assign(key.ref);
      key.ref = keys_[i].key.ref();
      keys_[i].state = *key.state;
      keys_[i].state.own();
      key.state = &keys_[i].state;
      if (key.large != nullptr) {
        key.large = &keys_[i].large.emplace(*key.large);
      }
      if (key.keyspace != nullptr) {
        key.keyspace = &keys_[i].keyspace.emplace(*key.keyspace);
      }
    }
    operations_.reserve(input.requests.size());
    for (const Operation*& request : input_.requests) {
      Operation& kept = operations_.emplace_back(*request);
      kept.key = input_.keys.front().ref;
      kept.value.own();
      request = &kept;
    }
    input_.leaves_large = false;
    input_.is_aside = true;
  }
  OwnedInput(const OwnedInput&) = delete;
  OwnedInput& operator=(const OwnedInput&) = delete;

  const BatchInput& get() const { return input_; }

 private:
  struct Key {
    KeyHolder key;
    State state;
    std::optional<Collection> large;
    std::optional<Keyspace> keyspace;
  };

  BatchInput input_;
  std::vector<Key> keys_;
  std::vector<Operation> operations_;
};

/// Whoever changes the key meanwhile works on the large string, too.
bool changes_one_string(const BatchInput& input) {
  const Operation& first = *input.requests.front();
  const State& state = *input.keys.front().state;
  return first.modification != Modification::kTransaction &&
         first.modification != Modification::kElements && may_copy_value(first) &&
         state.siblings.size() <= 1 && !has_elements(state);
}

/// The record that the mutation makes of the key. Empty where there is none, or the batch has to
/// look again: the mutation tells then.
Value record_after(const BatchInput& input, size_t index, Mutation mutation,
                   const LargeRecordPorts::Aside::MakeRecord& make_record) {
  const BatchInput::Key& key = input.keys[index];
  if (mutation.state != nullptr) {
    mutation.state = std::make_shared<State>(*mutation.state);  // applying takes it
  }
  State state = *key.state;
  const bool is_made = mutation.effect != Mutation::Effect::kNothing &&
                       fits_stamps(mutation, input.dot, input.gap) &&
                       apply_mutation(input.dot, key.keyspace, mutation, input.time.now_ms, &state);
  return is_made ? make_record(key.ref.hash, state) : Value();
}

/// It is to outlive what it was computed on.
void own_values(Mutation& write) {
  write.value.own();
  for (Sibling& element : write.elements.left) {
    element.value.own();
  }
  if (write.state != nullptr) {
    write.state->own();
  }
}

/// Whether a transaction was given up for its work, not for the size of what it brings.
bool was_too_lengthy(const BatchInput& input, const Outcome& outcome) {
  return outcome.code == OutcomeCode::kOk && !outcome.applied && outcome.has_value &&
         input.requests.front()->value.size() <= TransactionProgram::kCopiedBytesMax;
}

}  // namespace

struct ComputedAside {
  /// What a computation holds for.
  struct Premises {
    Premises(const ModifyBatch& batch, const BatchInput& input)
        : requests(batch.requests.begin(), batch.requests.end()), dot(batch.dot) {
      for (const BatchInput::Key& key : input.keys) {
        digests.push_back(key.large != nullptr ? key.large->digest() : digest(*key.state));
      }
    }
    friend bool operator==(const Premises&, const Premises&) = default;

    std::vector<uint64_t> requests;
    Dot dot;
    std::vector<Digest> digests;
  };

  explicit ComputedAside(Premises of) : premises(std::move(of)) {}

  const Premises premises;
  bool is_done = false;
  // The other thread fills these in.
  ComputedBatch computed;
  std::vector<Value> records;  // of each key
};

std::optional<ComputedBatch> ModifyBatches::compute_anywhere(Batch& batch, const BatchInput& input,
                                                             Now now) {
  const bool is_offer = batch.in_streak == Batch::InStreak::kOffers;
  const bool is_large = batch.lender != 0 || is_offer
                            ? bytes_to_compute(input) >= kLargeValueBytes
                            : input.leaves_large && bytes_to_compute(input) >= kAsideBytesMin;
  if (!is_large && !batch.is_lengthy) [[likely]] {
    ComputedBatch computed = compute_on_loop(input);
    batch.is_lengthy = batch.is_transaction && was_too_lengthy(input, computed.outcomes.front()) &&
                       core_.large.runs_aside();
    if (!batch.is_lengthy) [[likely]] {
      return computed;
    }
  }
  if (is_offer) {
    look(batch, 0, now);
    return std::nullopt;
  }
  if (batch.lender != 0) {
    give_up_loan(batch, now, LoanFailure::kTooLarge);  // the lender would not wait so long
    return std::nullopt;
  }
  return compute_aside(batch, input, now);
}

std::optional<ComputedBatch> ModifyBatches::compute_aside(Batch& batch, const BatchInput& input,
                                                          Now now) {
  ComputedAside::Premises premises(batch, input);
  if (batch.aside == nullptr || batch.aside->premises != premises) {
    if (++batch.aside_tries > kAsideTriesMax) {
      if (!changes_one_string(input)) {
        batch.aside.reset();
        return compute_on_loop(input);  // it must not starve beside small writes of its keys
      }
      fail_all(batch, OutcomeCode::kOverloaded, 0, 0, now);
      return std::nullopt;
    }
    batch.aside = std::make_shared<ComputedAside>(std::move(premises));
    begin_aside(batch, input);
    return std::nullopt;
  }
  if (!batch.aside->is_done) {
    return std::nullopt;
  }
  const std::shared_ptr<ComputedAside> done = std::move(batch.aside);
  for (size_t i = 0; i < done->records.size(); ++i) {
    const Value& record = done->records[i];
    if (record.size() == 0) {
      continue;
    }
    Mutation& write = done->computed.writes[i];
    write.effect = Mutation::Effect::kState;
    write.state = std::make_shared<State>();
    core_.large.take_up_made(input.keys[i].ref.hash, record);
    if (!core_.ports.decode(input.keys[i].ref, record.bytes(), write.state.get())) {
      fail_all(batch, OutcomeCode::kStorageFailed, 0, 0, now);
      return std::nullopt;
    }
  }
  return std::move(done->computed);
}

/// Afterwards the batch goes on as if its look had just ended: what has changed meanwhile shows.
void ModifyBatches::begin_aside(const Batch& batch, const BatchInput& input) {
  LargeRecordPorts::Aside work;
  work.key_hash = input.keys.front().ref.hash;
  work.bytes = std::clamp<uint64_t>(bytes_to_compute(input),
                                    batch.is_lengthy ? TransactionProgram::kCopiedBytesMax : 0,
                                    kRecordBytesMax);
  work.compute = [aside = batch.aside, makes_records = !batch.is_lengthy,
                  owned = std::make_shared<const OwnedInput>(input)](const auto& make_record) {
    aside->computed = compute_batch(owned->get());
    for (Mutation& write : aside->computed.writes) {
      if (!makes_records) {  // of a large collection only the change is written
        own_values(write);
        continue;
      }
      const size_t index = aside->records.size();
      aside->records.push_back(record_after(owned->get(), index, write, make_record));
      if (aside->records.back().size() != 0) {
        write = Mutation();
      }
    }
  };
  work.then = [this, aside = batch.aside, id = batch.id](Now later) {
    if (Batch* waited = table_.find(id); waited != nullptr && waited->aside == aside) {
      core_.now_ms = later.cluster_ms;
      aside->is_done = true;
      go_on_looking(*waited, later);
    }
  };
  core_.large.run_aside(std::move(work));
}

}  // namespace kindred
