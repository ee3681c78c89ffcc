#include "replication/core/store/key_updates.h"

#include <memory>
#include <utility>

#include "replication/core/shard_core.h"

namespace kindred::core {

namespace {

/// An update that takes longer than this postpones tombstone cleanup, which would make it fail.
constexpr uint64_t kLongUpdateUs = 200'000;

}  // namespace

Preconditions Preconditions::of(const ShardCore& core, const KeyRef& key) {
  return {key.hint_for == 0 ? core.replicas.at(key.partition).actor : core.hints.actor(key),
          core.round_marks.required_round(key), core.topology.dead().up_to(key)};
}

KeyRef KeyUpdates::key_of(const Queue& queue) const {
  return core_.topology.with_partition(queue.key.ref());
}

template <typename Function>
std::optional<PreparedWrite> KeyUpdates::try_prepare(const LocalKeyState& held,
                                                     const Function& change) {
  std::optional<PreparedWrite> write;
  const auto prepare = [&] { write.emplace(change(held), core_.store.write_context()); };
  return core_.page_work.try_now(prepare) ? std::move(write) : std::nullopt;
}

std::optional<Updated> KeyUpdates::update(const KeyRef& key, const LocalKeyState& held,
                                          Change change, UpdateOptions options, Now now) {
  if (auto write = is_busy(key) ? std::nullopt : try_prepare(held, change); write) {
    return store(key, held, *write, options, now);
  }
  defer(key, held, std::move(change), std::move(options), now);
  return std::nullopt;
}

std::optional<Updated> KeyUpdates::merge(const KeyRef& key, const LocalKeyState& held,
                                         const KeyMerge& incoming, UpdateOptions options, Now now) {
  if (!is_busy(key)) {
    if (held.large == nullptr && !core_.store.should_page(held.state) &&
        !core_.store.should_page(incoming.state)) {
      return merge_packed(key, held, incoming, options, now);
    }
    auto write = try_prepare(held, [&](const LocalKeyState& current) {
      return current.merged_with(incoming.state, incoming.locators, incoming.through);
    });
    if (write) {
      return store(key, held, *write, options, now);
    }
  }
  const auto state = std::make_shared<State>(incoming.state);
  state->own();
  const auto change = [state, locators = Value::kept(incoming.locators),
                       through = incoming.through](const LocalKeyState& current) {
    return current.merged_with(*state, locators.bytes(), through);
  };
  defer(key, held, change, std::move(options), now);
  return std::nullopt;
}

Updated KeyUpdates::merge_packed(const KeyRef& key, const LocalKeyState& held,
                                 const KeyMerge& incoming, const UpdateOptions& options, Now now) {
  const KeyStats before = held.stats();
  if (incoming.through.is_zero() && !incoming.record.empty() && !incoming.state.never_written() &&
      includes(incoming.state, held.state)) {
    // The received state is the result, so its record can be stored without encoding it again.
    const KeyStats after = key_stats(incoming.state);
    return store_if_needed(key, before.digest, after.digest, options, [&] {
      return core_.store.commit(key, before, after, incoming.record, options.durability,
                                options.token, now);
    });
  }
  const State merged = held.merged_with(incoming.state, {}, incoming.through).state;
  return store_if_needed(key, before.digest, tree_digest(merged), options, [&] {
    return core_.store.commit_state(key, before, merged, options.durability, options.token, now);
  });
}

template <typename Commit>
Updated KeyUpdates::store_if_needed(const KeyRef& key, Digest before, Digest after,
                                    const UpdateOptions& options, const Commit& commit) {
  const bool skips = options.skips_unchanged && before == after && !core_.ports.is_storing(key);
  return {.status = skips ? StoreStatus::kDone : commit(), .before = before, .after = after};
}

Updated KeyUpdates::store(const KeyRef& key, const LocalKeyState& held, PreparedWrite& write,
                          const UpdateOptions& options, Now now) {
  const KeyStats before = held.stats();
  return store_if_needed(key, before.digest, write.stats.digest, options, [&] {
    return core_.store.commit_prepared(key, before, write, options.durability, options.token, now);
  });
}

void KeyUpdates::defer(const KeyRef& key, const LocalKeyState& held, Change change,
                       UpdateOptions options, Now now) {
  const auto [found, is_new] = queues_.try_emplace(std::string(key.key));
  Queue& queue = found->second;
  queue.updates.push_back({std::move(change), std::move(options),
                           core_.topology.epoch(key.partition), Preconditions::of(core_, key)});
  if (is_new) {
    queue.key.assign(key);
    queue.began_us = now.mono_us;
    core_.key_changes.watch(key.hash);
    compute_later(queue, held);
  }
}

void KeyUpdates::compute_later(Queue& queue, LocalKeyState held) {
  struct Computation {
    LocalKeyState held;
    std::optional<PreparedWrite> write;
  };
  held.state.own();
  const auto job = std::make_shared<Computation>(Computation{std::move(held), std::nullopt});
  core_.page_work.run_later(
      key_of(queue), job->held.large,
      [job, change = queue.updates.front().change, context = core_.store.write_context()] {
        job->write.emplace(change(job->held), context);
      },
      [this, &queue, job, changes = core_.key_changes.count(queue.key.hash())](bool ok, Now now) {
        if (changes == core_.key_changes.count(queue.key.hash())) {
          ok ? store_first(queue, job->held, *job->write, now) : finish_first(queue, {}, now);
        }
        resume(queue, now);
      });
}

bool KeyUpdates::is_outdated(const Queue& queue, const LocalKeyState& held) const {
  const auto& first = queue.updates.front();
  const KeyRef key = key_of(queue);
  return first.epoch != core_.topology.epoch(key.partition) ||
         first.preconditions != Preconditions::of(core_, key) ||
         (first.options.may_store && !first.options.may_store(held));
}

bool KeyUpdates::try_first(Queue& queue, bool is_loaded, const LocalKeyState& held, Now now) {
  if (!is_loaded || is_outdated(queue, held)) {
    finish_first(queue, {.is_outdated = is_loaded}, now);
  } else if (auto write = try_prepare(held, queue.updates.front().change); write) {
    store_first(queue, held, *write, now);
  } else {
    compute_later(queue, held);
    return false;
  }
  return true;
}

void KeyUpdates::store_first(Queue& queue, const LocalKeyState& held, PreparedWrite& write,
                             Now now) {
  const UpdateOptions& options = queue.updates.front().options;
  if (is_outdated(queue, held)) {
    return finish_first(queue, {.is_outdated = true}, now);
  }
  finish_first(queue, store(key_of(queue), held, write, options, now), now);
}

void KeyUpdates::finish_first(Queue& queue, const Updated& updated, Now now) {
  const auto then = std::move(queue.updates.front().options.then);
  queue.updates.pop_front();
  queue.began_us = now.mono_us;
  if (then) {
    then(updated, now);
  }
}

void KeyUpdates::resume(Queue& queue, Now now) {
  while (!queue.updates.empty()) {
    const KeyRef key = key_of(queue);
    LocalKeyState held;
    const LoadStatus status = core_.store.load(key, &held);
    if (status == LoadStatus::kPending) {
      return core_.loads.wait_one(
          key, [this, &queue](bool ok, const KeyRef&, LocalKeyState& loaded, Now later) {
            if (try_first(queue, ok, loaded, later)) {
              resume(queue, later);
            }
          });
    }
    if (!try_first(queue, status == LoadStatus::kLoaded, held, now)) {
      return;
    }
  }
  core_.key_changes.unwatch(queue.key.hash());
  queues_.erase(queues_.find(queue.key.ref().key));
}

void KeyUpdates::tick(Now now) {
  for (const auto& [name, queue] : queues_) {
    if (now.mono_us > queue.began_us + kLongUpdateUs) {
      core_.replicas.at(key_of(queue).partition).pulls_until_us = now.mono_us + 2 * kLongUpdateUs;
    }
  }
  if (const auto key = core_.store.key_to_rewrite(); key && !std::exchange(is_rewriting_, true)) {
    core_.loads.load_one(core_.topology.with_partition(key->ref()), now,
                         std::bind_front(&KeyUpdates::rewrite, this));
  }
}

/// Stores a key again without changing its state. After a failure, the key's next load requests
/// another attempt.
void KeyUpdates::rewrite(bool is_loaded, const KeyRef& key, const LocalKeyState& held, Now now) {
  const auto finish = [this, key_hash = key.hash](const Updated&, Now) {
    core_.store.cancel_rewrite(key_hash);
    is_rewriting_ = false;
  };
  const LocalReplica& replica = core_.replicas.at(key.partition);
  if (!is_loaded || !core_.storage.accepts_deletions() || !replica.is_assigned() ||
      replica.missed_round != 0 || held.state.never_written()) {
    return finish({}, now);
  }
  const auto keep = [](const LocalKeyState& current) { return current; };
  const UpdateOptions options{.durability = core_.config.durability, .then = finish};
  if (const auto updated = update(key, held, keep, options, now); updated) {
    finish(*updated, now);
  }
}

}  // namespace kindred::core
