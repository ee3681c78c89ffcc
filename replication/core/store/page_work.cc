#include "replication/core/store/page_work.h"

#include <memory>

#include "replication/core/op_table.h"
#include "replication/core/store/key_store.h"

namespace kindred::core {

namespace {

constexpr uint64_t kProgressIntervalUs = 50'000;

}  // namespace

void PageWork::run(const KeyRef& key, SharedCollection source, Work work, Callback then, Now now) {
  if (try_now(work)) {
    return then(/*ok=*/true, now);
  }
  run_later(key, std::move(source), std::move(work), std::move(then));
}

void PageWork::run_later(const KeyRef& key, SharedCollection source, Work work, Callback then) {
  const uint64_t number = ++counter_;
  const bool was_storing = source != nullptr && ports_.is_storing(key);
  running_[number] = {KeyHolder(key), std::move(source), std::move(then), was_storing};
  const auto status = std::make_shared<pages::PageStatus>();
  // The work is destroyed on the background thread too, because its input may be large.
  ports_.run_page_work(
      [status, job = std::move(work)]() mutable {
        *status = pages::run_blocking(std::exchange(job, nullptr));
      },
      [this, number, status](Now now) { finish(number, *status, now); });
}

void PageWork::finish(uint64_t number, pages::PageStatus status, Now now) {
  Running finished = std::move(running_.extract(number).mapped());
  if (status == pages::PageStatus::kCorrupt && finished.source != nullptr &&
      !finished.was_storing) {
    const StoreToken token = counted_id(config_.shard_index, IdKind::kPageWork, number);
    return ports_.load((suspects_[token] = std::move(finished)).key.ref(), token);
  }
  finished.then(status == pages::PageStatus::kOk, now);
}

/// A snapshot of a write that failed also lacks its pages. An invalid page therefore proves
/// corruption only if storage still holds the save that was read.
void PageWork::on_loaded(StoreToken token, LoadStatus status, const State& stored, Now now) {
  const Running suspect = std::move(suspects_.extract(token).mapped());
  const auto current = status == LoadStatus::kLoaded
                           ? types::StoredCollection::open(stored, ports_.page_cache())
                           : std::nullopt;
  if (current && current->has_same_origin(*suspect.source)) {
    store_.quarantine(suspect.key.ref());
  }
  suspect.then(/*ok=*/false, now);
}

void PageWork::tick(Now now) {
  if (now.mono_us < report_at_us_) {
    return;
  }
  report_at_us_ = now.mono_us + kProgressIntervalUs;
  const auto recent = running_.upper_bound(std::exchange(counter_at_report_, counter_));
  for (auto work = running_.begin(); work != recent; ++work) {
    large_.note_progress(work->second.key.hash());
  }
}

}  // namespace kindred::core
