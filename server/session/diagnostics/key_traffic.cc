#include "server/session/diagnostics/key_traffic.h"

#include "protocol/command/key_access.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred::session {

namespace {

/// Divides `bytes` evenly among the command's keys. `pending` is null if the reply is included.
void count_each_key(Session& session, const commands::CommandSpec& spec,
                    std::span<const std::string_view> args, size_t bytes, uint32_t times,
                    ReplySlot* pending) {
  size_t keys = 0;
  commands::for_each_key(spec, args, [&](size_t) { ++keys; });
  commands::for_each_key(spec, args, [&](size_t index) {
    const KeyRef key = session.key(args[index]);
    session.hub().hot_keys().count_request(key, bytes / keys, times);
    if (pending != nullptr) {
      pending->counted_keys.emplace_back(key);
    }
  });
}

}  // namespace

void count_late_reply(load::HotKeys& hot_keys, ReplySlot& slot) {
  const size_t bytes = slot.reply_bytes * slot.counted_times;
  auto& keys = slot.counted_keys;
  if (keys.size() == 1) {
    hot_keys.count_reply(keys.front(), bytes);
    keys.clear();
    return;
  }
  // Moving the list out of the slot frees its memory.
  const auto taken = std::move(keys);
  for (const load::KeyTag key : taken) {
    hot_keys.count_reply(key, bytes / taken.size());
  }
}

void count_key_request(Session& session, ReplySlot& slot, std::span<const std::string_view> args,
                       const KeyRef* first_key, uint32_t times) {
  const commands::CommandSpec& spec = *slot.spec;
  slot.counted_times = times;
  const size_t bytes = argument_bytes(args) + (slot.ready ? slot.reply_bytes : 0);
  if (first_key != nullptr && spec.keys.first == spec.keys.last &&
      !spec.has(commands::CommandFlag::kMovablekeys)) [[likely]] {
    session.hub().hot_keys().count_request(*first_key, bytes, times);
    if (!slot.ready) {
      slot.counted_keys.emplace_back(*first_key);
    }
  } else if (!is_script_call(spec)) {
    count_each_key(session, spec, args, bytes, times, slot.ready ? nullptr : &slot);
  }
}

void count_inner_command(Session& session, const commands::CommandSpec& spec,
                         std::span<const std::string_view> args, size_t reply_bytes) {
  SessionHub& hub = session.hub();
  if (is_on_keys(spec) && hub.settings().tracks_hot_keys) {
    // A leader's worker may have no clients, whose requests would advance the time.
    hub.hot_keys().advance(hub.service().cluster_now_ms());
    if (const uint32_t times = hub.hot_keys().sample()) {
      count_each_key(session, spec, args, argument_bytes(args) + reply_bytes, times, nullptr);
    }
  }
}

}  // namespace kindred::session
