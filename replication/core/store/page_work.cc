#include "replication/core/store/page_work.h"

#include <memory>

#include "replication/base/timing.h"
#include "replication/core/shard_core.h"

namespace kindred::core {

void encode_later(ShardCore& core, uint64_t key_hash, State state,
                  std::function<void(const Value& record, Now now)> then) {
  state.own();
  const size_t bytes = value_bytes(state) + state.siblings.size() * sizeof(Sibling);
  const auto record = std::make_shared<Value>();
  // The state is destroyed on the background thread too.
  auto encode = [key_hash, record,
                 input = std::make_shared<State>(std::move(state))](const auto& make_record) {
    *record = make_record(key_hash, std::exchange(*input, {}));
  };
  auto finish = [&core, key_hash, record, then = std::move(then)](Now now) {
    core.now_ms = now.cluster_ms;
    core.large.adopt_encoded(key_hash, *record);
    then(*record, now);
  };
  core.large.run_in_background({key_hash, bytes, std::move(encode), std::move(finish)});
}

void PageWork::run(const KeyRef& key, SharedCollection source, Work work, Callback then, Now now) {
  if (try_now(work)) {
    return then(/*ok=*/true, now);
  }
  run_later(key, std::move(source), std::move(work), std::move(then));
}

void PageWork::run_later(const KeyRef& key, SharedCollection source, Work work, Callback then,
                         Damage damage) {
  const uint64_t number = ++counter_;
  // An invalid page proves nothing if the key has a pending write, because that may fail.
  const bool is_certain = damage == Damage::kRecord && !ports_.is_storing(key);
  running_[number] = {KeyHolder(key), std::move(source), std::move(then),
                      is_certain ? Damage::kRecord : Damage::kPages};
  const auto status = std::make_shared<pages::PageStatus>();
  // The work is destroyed on the background thread too, because its input may be large.
  ports_.run_page_work(
      [status, job = std::move(work)]() mutable {
        *status = pages::run_blocking(std::exchange(job, nullptr));
      },
      [this, number, status](Now now) { finish(number, *status, now); });
}

void PageWork::finish(uint64_t number, pages::PageStatus status, Now now) {
  const Running finished = std::move(running_.extract(number).mapped());
  if (status == pages::PageStatus::kCorrupt && finished.source != nullptr) {
    finished.damage == Damage::kRecord
        ? store_.quarantine(finished.key.ref())
        : static_cast<void>(store_.damage().report(finished.key.ref(), Damage::kPages));
  }
  finished.then(status == pages::PageStatus::kOk, now);
}

void PageWork::tick(Now now) {
  if (now.mono_us < report_at_us_) {
    return;
  }
  report_at_us_ = now.mono_us + timing::kProgressIntervalUs;
  const auto recent = running_.upper_bound(std::exchange(counter_at_report_, counter_));
  for (auto work = running_.begin(); work != recent; ++work) {
    large_.note_progress(work->second.key.hash());
  }
}

}  // namespace kindred::core
