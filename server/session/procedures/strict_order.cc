#include "server/session/procedures/strict_order.h"

#include <algorithm>
#include <utility>

#include "protocol/command/introspection.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/procedures/routing.h"
#include "server/session/session.h"

namespace kindred::session {

namespace {

/// A transaction across groups takes about as long as this many commits in a row.
constexpr size_t kGroupChangesMin = 3;
/// From this number of strict commands in flight, one for another group waits in the session.
constexpr uint32_t kQueuedCommandsMax = 8;

void add_key(SessionHub& hub, const KeyRef& key, bool is_first, StrictOrder::Place* place) {
  const StoreGateway& gateway = hub.gateway();
  const colocation::KeyLayout& layout = gateway.layout();
  // A migration may take the key to another thread.
  const bool may_leave =
      gateway.cluster()->log_groups.lanes > 1 && layout.moves(layout.id_of(key.database), key.key);
  const uint16_t path = may_leave ? StrictOrder::kAlone : hub.service().thread_of(key.partition);
  place->path = is_first || path == place->path ? path : StrictOrder::kAlone;
  place->group = layout.log_group(key.partition);
}

/// Adds a command to `place`. `keys` counts the keys that have been added.
void add_command(Session& session, const commands::CommandSpec& spec,
                 std::span<const std::string_view> args, const KeyRef* first_key, size_t* keys,
                 StrictOrder::Place* place) {
  place->writes |= has_effect(spec) && !publishes(spec);
  const size_t earlier_keys = *keys;
  if (is_on_keys(spec)) {
    commands::for_each_key(spec, args, [&](size_t index) {
      const bool is_known = first_key != nullptr && std::cmp_equal(index, spec.keys.first);
      const KeyRef key = is_known ? *first_key : session.key(args[index]);
      place->is_strict |= !is_on_versions(spec) && session.hub().gateway().is_strict(key);
      add_key(session.hub(), key, (*keys)++ == 0, place);
    });
  }
  place->is_strict |= (is_script_call(spec) && *keys == earlier_keys) || reads_whole_store(spec) ||
                      changes_whole_store(spec);
}

bool is_strict_request(Session& session, const ParsedRequest& request) {
  const auto args = session.reader().args_of(request);
  return request.spec != nullptr && request.spec->accepts_arg_count(args.size()) &&
         place_of(session, *request.spec, args, request.has_key ? &request.key : nullptr).is_strict;
}

std::span<const ParsedRequest> rest_of_batch(const RequestReader& reader) {
  return {&reader.current(), &reader.batch().back() + 1};
}

/// A request such as DPUT must not be held up in the session by strict ones on other partitions.
bool has_independent_request(Session& session) {
  return std::ranges::any_of(rest_of_batch(session.reader()), [&](const ParsedRequest& request) {
    return request.has_key && !is_strict_request(session, request);
  });
}

bool may_gather(Session& session, const ParsedRequest& request) {
  const auto args = session.reader().args_of(request);
  return may_share_transaction(session, request.spec, args) &&
         is_strict_request(session, request) &&
         (session.account().peak_reply_bytes < AdmissionGate::kCreditBytesMin ||
          !may_have_large_reply(*request.spec, args));
}

}  // namespace

StrictOrder::Place place_of(Session& session, const commands::CommandSpec& spec,
                            std::span<const std::string_view> args, const KeyRef* first_key) {
  StrictOrder::Place place;
  if (!session.keeps_strict_order() || session.hub().gateway().cluster() == nullptr) {
    return place;
  }
  if (publishes(spec)) {
    return {.is_strict = true, .path = StrictOrder::kMessages};
  }
  size_t keys = 0;
  if (spec.id != commands::CommandId::kExec) {
    add_command(session, spec, args, first_key, &keys, &place);
    return place;
  }
  bool has_message = false;
  session.transaction().for_each([&](const commands::CommandSpec& queued, const auto& words) {
    add_command(session, queued, words, nullptr, &keys, &place);
    has_message |= publishes(queued);
    // The keys that follow are in another database, whose keyspaces may differ.
    place.is_strict |= queued.id == commands::CommandId::kSelect;
  });
  place.is_strict |= has_message && keys == 0;
  return place;
}

bool should_gather(Session& session) {
  const std::span<const ParsedRequest> rest = rest_of_batch(session.reader());
  if (session.transaction().is_gathering()) {
    return may_gather(session, rest.front());
  }
  const colocation::KeyLayout& layout = session.hub().gateway().layout();
  const auto changes_group = [&](size_t index) {
    return layout.log_group(rest[index].key.partition) !=
           layout.log_group(rest[index - 1].key.partition);
  };
  if (rest.size() <= kGroupChangesMin || !changes_group(1) || session.transaction().queueing() ||
      session.strict_order().status().has_failed() || session.is_gathering_paused()) {
    return false;
  }
  size_t changes = 0;
  for (size_t i = 0; i < rest.size() && changes < kGroupChangesMin && may_gather(session, rest[i]);
       ++i) {
    changes += i != 0 && changes_group(i) ? 1 : 0;
  }
  return changes == kGroupChangesMin && !has_independent_request(session);
}

bool awaits_larger_batch(Session& session, const StrictOrder::Place& place) {
  const StrictOrder& order = session.strict_order();
  return order.in_flight() >= kQueuedCommandsMax && place.group != order.last_group() &&
         !session.transaction().running() && !has_independent_request(session);
}

}  // namespace kindred::session
