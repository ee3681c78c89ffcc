// Which commands of a connection may overlap with its scripts (docs/design/scripts.md).
#include <algorithm>

#include "protocol/command/introspection.h"
#include "server/lua/script_bugs.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred {

namespace {

/// A script that others may follow has a copy of its arguments.
constexpr size_t kCopiedBytesMax = size_t{16} << 10;
/// In a longer line each client gets one place: else a newcomer would wait for all their pipelines.
constexpr size_t kSharedLineMax = 256;

}  // namespace

/// Monitors and caches are told of commands as they run, and rely on that order.
bool Session::lets_scripts_overlap() const {
  return !transaction_.is_under_way() && tracker_ == nullptr && !hub_.is_monitored();
}

/// By the keys that it names. kUnknown where it has to be the connection's only command under way.
Reach Session::reach_of_script(const CommandSpec& spec,
                               std::span<const std::string_view> args) const {
  if (!spec.accepts_arg_count(args.size()) || Transaction::bytes_of(args) > kCopiedBytesMax) {
    return {};
  }
  Reach reach;
  bool is_of_one_partition = true;
  for_each_key(spec, args, [&](size_t index) {
    const KeyRef named = key(args[index]);
    if (reach.is_script()) {
      reach.has_more_keys = true;
      is_of_one_partition = is_of_one_partition && named.partition == reach.partition;
    } else {
      reach = {Reach::Kind::kInLine, false, named.partition, named.hash};
    }
  });
  return is_of_one_partition ? reach : Reach{};
}

/// With all commands before `sequence` that are not answered yet.
bool Session::may_overlap_earlier(uint32_t sequence, const Reach& reach) const {
  for (uint32_t earlier = slots_.head(); earlier != sequence; ++earlier) {
    if (!slots_.at(earlier).ready && !may_overlap(slots_.at(earlier).reach, reach)) {
      return false;
    }
  }
  return true;
}

/// Of the next command, where it is a script or one is under way.
bool Session::may_begin(const ParsedRequest& parsed, std::span<const std::string_view> args) const {
  const uint32_t sequence = slots_.head() + slots_.size();
  if (std::ranges::count(hub_.scripts().busy(), info_.id, &WorkerScripts::Busy::client_id) != 0) {
    return false;  // it would be refused because of its own client's script
  }
  if (parsed.spec == nullptr || !runs_script(*parsed.spec)) {
    return may_overlap_earlier(sequence,
                               parsed.has_key ? reach_of(*parsed.spec, parsed.key) : Reach{});
  }
  const Reach reach = reach_of_script(*parsed.spec, args);
  return reach.is_script() && lets_scripts_overlap() &&
         (hub_.scripts().line_length(reach.first_key_hash) < kSharedLineMax ||
          KINDRED_SCRIPT_BUG(pipeline_fills_the_line)) &&
         may_overlap_earlier(sequence, reach);
}

bool Session::let_others_follow(uint32_t sequence, std::span<const std::string_view> args,
                                size_t own_bytes) {
  // One that is not the first was let in as such, though a monitor may have come since.
  if (is_first(sequence) && !lets_scripts_overlap()) {
    return false;
  }
  ReplySlot& slot = slots_.at(sequence);
  slot.reach = reach_of_script(*slot.spec, args);
  if (slot.reach.is_script()) {
    slot.script_bytes = static_cast<uint32_t>(own_bytes + Transaction::bytes_of(args));
    script_bytes_ += slot.script_bytes;
  }
  return slot.reach.is_script();
}

bool Session::script_may_run(uint32_t sequence, bool uses_more_keys) const {
  Reach reach = slots_.at(sequence).reach;
  reach.has_more_keys = reach.has_more_keys || uses_more_keys;
  return may_overlap_earlier(sequence, reach);
}

void Session::note_script_runs(uint32_t sequence) {
  if (Reach& reach = slots_.at(sequence).reach; reach.kind == Reach::Kind::kWriting) {
    reach.kind = Reach::Kind::kInLine;
  }
}

void Session::note_script_writes(uint32_t sequence, bool uses_more_keys) {
  if (Reach& reach = slots_.at(sequence).reach; reach.kind == Reach::Kind::kInLine) {
    reach.kind = Reach::Kind::kWriting;
    reach.has_more_keys = reach.has_more_keys || uses_more_keys;
  }
}

bool Session::let_script_go_alone(uint32_t sequence) {
  Reach& reach = slots_.at(sequence).reach;
  if (!reach.is_script()) {
    return true;  // nothing overlaps with it
  }
  reach.kind = Reach::Kind::kAlone;
  return is_first(sequence);
}

void Session::wake_held_script() {
  Reach& reach = slots_.at(slots_.head()).reach;
  if (reach.kind != Reach::Kind::kAwaitsAlone) {
    return;
  }
  if (hub_.is_paused() && !closed_ && !hub_.is_stopping()) {
    return hub_.wait_for_pause_end(*this);
  }
  reach.kind = Reach::Kind::kAlone;
  hub_.answer_next_turn(token_of(slots_.head(), 0).pack());
}

/// The cluster's document has changed, and with it perhaps the partitions of keys.
void Session::forget_places() {
  document_changes_ = hub_.document_changes();
  select(database_);
  for (uint32_t sequence = slots_.head(); slots_.in_use(sequence); ++sequence) {
    Reach& reach = slots_.at(sequence).reach;
    if (reach.kind != Reach::Kind::kAwaitsAlone && !KINDRED_SCRIPT_BUG(overlap_outlives_document)) {
      reach.kind = reach.is_script() ? Reach::Kind::kAlone : Reach::Kind::kUnknown;
    }
  }
}

}  // namespace kindred
