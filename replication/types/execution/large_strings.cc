#include "replication/types/execution/large_strings.h"

#include <algorithm>

#include "replication/types/key.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunks.h"
#include "replication/types/string/string_write.h"

namespace kindred::types {

namespace {

/// An edit splits a string that fills this many chunks.
constexpr uint64_t kEditedChunksMin = 2;
/// TTL changes and partial reads split only longer strings, because a split makes GET slower.
constexpr uint64_t kUneditedChunksMin = 8;
/// Caches often send SET, one EXPIRE and then only GETs, for which a split would save nothing.
/// Adding a TTL therefore splits only much longer strings than changing one does.
constexpr uint64_t kFirstTtlChunksMin = 128;

/// Returns the key's only live version if that is an ordinary string, and otherwise null.
const Sibling* only_string(const State& state, uint64_t now_ms) {
  const Sibling* newest = winner(state, now_ms);
  const bool is_only = newest != nullptr && newest->type == kTypeString &&
                       living_strings(state, now_ms) == 1 && !is_collection(state, now_ms);
  return is_only ? newest : nullptr;
}

/// One write to a key that is or may become a chunked string.
class LargeStringWrite {
 public:
  LargeStringWrite(const Operation& operation, const StagingContext& context, const ValueEdit* edit,
                   StagedKey* key)
      : operation_(operation),
        context_(context),
        edit_(edit),
        now_ms_(context.time.now_ms),
        key_(*key) {}

  std::optional<Outcome> run() {
    if (operation_.modification == Modification::kSplitString) {
      return split_unchanged();
    }
    if (key_.is_large()) {
      return key_.collection()->type() == kTypeChunk ? std::optional(run_on_chunks())
                                                     : std::nullopt;
    }
    if (shows_chunks(key_.head(), now_ms_)) {
      return run_on_ordinary(join_chunks(key_.head()));
    }
    if (is_in_place() && may_split()) {
      return split_and_edit();
    }
    return changes_ttl() ? split_and_change_ttl() : std::nullopt;
  }

 private:
  bool is_in_place() const { return edit_ != nullptr && edit_->in_place != nullptr; }
  bool changes_ttl() const { return edit_ != nullptr && edit_->changes_ttl; }

  /// Returns how many leading bytes of the string determine the result of the write.
  uint64_t bytes_needed() const {
    const bool needs_all =
        context_.edit != nullptr
            ? context_.edit->type == kTypeHyperLogLog
            : changes_ttl() && !allows_chunks(context_.keyspace, /*merges=*/false);
    return needs_all ? kChunkedBytesMax : edit_ != nullptr ? edit_->bytes_needed() : 0;
  }

  Dot dot_before_write() const {
    return {std::max(context_.stamp_above, key_.head().highest_stamp()), context_.actor};
  }

  bool may_split() const { return allows_chunks(context_.keyspace, context_.merges); }

  const Sibling* splittable() const {
    return may_split() ? splittable_string(key_.head(), context_.paging, now_ms_) : nullptr;
  }

  ChunkedString split(const Value& value, uint64_t expire_at_ms) const {
    return {key_.head(), Sibling{Dot(), expire_at_ms, value}, dot_before_write(), context_.paging};
  }

  Outcome commit(const ChunkedString& string) {
    Outcome outcome;
    outcome.applied = true;
    outcome.dot = string.last_dot();
    key_ = StagedKey(string.chunks());
    return outcome;
  }

  /// The chunks take the timestamps right after the key's last write instead of the current time,
  /// so that they do not overwrite a later SET or DEL that the leader has not seen.
  Outcome split_unchanged() {
    const Sibling* old = splittable();
    if (old == nullptr) {
      return {};
    }
    const Dot after{key_.head().highest_stamp(), context_.actor};
    return commit(ChunkedString(key_.head(), *old, after, context_.paging));
  }

  std::optional<Outcome> split_and_edit() {
    const Sibling* old = only_string(key_.head(), now_ms_);
    if (old == nullptr && key_.head().has_live_sibling(now_ms_)) {
      return std::nullopt;
    }
    StringEdit& edit = *edit_->in_place;
    if (!edit.writes() || !edit.prepare(old == nullptr ? 0 : old->value.size(), context_.limits) ||
        edit.size < kEditedChunksMin * context_.paging.chunk_bytes) {
      return std::nullopt;
    }
    ChunkedString string = old != nullptr ? split(old->value, old->expire_at_ms)
                                          : split(Value(), context_.expiry_or_default(0));
    edit.apply(&string);
    Outcome outcome = commit(string);
    outcome.effects = old == nullptr ? effect::kCreated : 0;
    return outcome;
  }

  std::optional<Outcome> split_and_change_ttl() {
    const Sibling* old = splittable();
    if (old == nullptr || (old->expire_at_ms == 0 &&
                           old->value.size() < kFirstTtlChunksMin * context_.paging.chunk_bytes)) {
      return std::nullopt;
    }
    const Mutation change = edit_->apply(old, context_.limits);
    if (change.effect != Mutation::Effect::kKeepSiblings) {
      return std::nullopt;
    }
    return commit(split(old->value, change.expire_at_ms));
  }

  Outcome edit_in_place(StringEdit& edit, ChunkedString* string) {
    if (!edit.prepare(string->size(), context_.limits)) {
      return failure(OutcomeCode::kTooLong);
    }
    if (!edit.writes()) {
      return {};
    }
    edit.apply(string);
    return commit(*string);
  }

  Outcome run_on_chunks() {
    State ordinary = key_.head();
    std::optional<ChunkedString> string = ChunkedString::open(*key_.collection());
    const Sibling outline = string ? string->version() : Sibling();
    if (!string || outline.expired(now_ms_)) {
      // If the header has yet to arrive, a write that removes these chunks must remove it too.
      if (!ordinary.floor.is_zero()) {
        ordinary.context.add_dot(ordinary.floor);
      }
      return run_on_ordinary(std::move(ordinary));
    }
    string->write_after(dot_before_write());
    // Where writes merge, a TTL change must not rewrite the value, which could undo a DEL.
    const bool keeps_chunks = allows_chunks(context_.keyspace, context_.merges && !changes_ttl());
    if (keeps_chunks && is_in_place()) {
      return edit_in_place(*edit_->in_place, &*string);
    }
    ordinary.siblings.push_back(string->version(bytes_needed()));
    if (keeps_chunks && changes_ttl()) {
      const Mutation change = edit_->apply(&ordinary.siblings.front(), context_.limits);
      if (change.effect == Mutation::Effect::kKeepSiblings) {
        string->set_expiry(change.expire_at_ms);
        return commit(*string);
      }
    }
    return run_on_ordinary(std::move(ordinary));
  }

  /// Runs the operation on a state in which an ordinary version stands in for the chunks. Every
  /// write replaces that version, so it is never stored.
  Outcome run_on_ordinary(State state) {
    StagedKey ordinary(std::move(state));
    StagingContext rewriting = context_;
    // A TTL change has to rewrite that version.
    rewriting.merges = context_.merges && !changes_ttl();
    Outcome outcome = ordinary.apply(operation_, rewriting, edit_);
    if (!outcome.dot.is_zero()) {
      key_ = std::move(ordinary);
    }
    return outcome;
  }

  const Operation& operation_;
  const StagingContext& context_;
  const ValueEdit* const edit_;
  const uint64_t now_ms_;
  StagedKey& key_;
};

}  // namespace

bool allows_chunks(const Keyspace* keyspace, bool merges) {
  return !merges &&
         (keyspace == nullptr || (keyspace->has_registers && keyspace->resolver == kResolverLww));
}

const Sibling* splittable_string(const State& state, const PagingLimits& limits, uint64_t now_ms) {
  const Sibling* version = state.find(state.floor);
  const bool is_large = version != nullptr && version->is_register &&
                        version->value.size() >= kUneditedChunksMin * limits.chunk_bytes;
  return is_large && version == only_string(state, now_ms) ? version : nullptr;
}

std::optional<Outcome> write_large_string(const Operation& operation, const StagingContext& context,
                                          const ValueEdit* edit, StagedKey* key) {
  return LargeStringWrite(operation, context, edit, key).run();
}

}  // namespace kindred::types
