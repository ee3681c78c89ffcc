#include "server/session/command_routing.h"

#include <algorithm>

#include "protocol/command/comparison.h"
#include "protocol/command/introspection.h"
#include "server/session/command_traits.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/hub.h"
#include "server/session/transactions/footprint.h"
#include "server/session/transactions/procedure_call.h"
#include "server/session/transactions/queue_plan.h"

namespace kindred::session {

namespace {

/// Returns whether a standalone command can be sent to a group's leader for atomic execution.
/// Blocking commands and the versioned commands (DGET, DPUT and so on) cannot.
bool suits_procedure(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  return (spec.has(commands::CommandFlag::kWrite) || spec.has(commands::CommandFlag::kReadonly)) &&
         !may_block(spec, args) && !is_on_versions(spec);
}

/// Returns whether a command on the groups in `footprint` can start while earlier commands of
/// the connection are in flight, without the risk of overtaking them.
bool may_pipeline(Session& session, const Footprint& footprint) {
  const ReplySlot& head = session.replies().first();
  const bool follows_barrier =
      head.procedure.bytes == 0 && head.spec != nullptr && head.spec->waits_for_all;
  return footprint.keys != 0 && session.order().admits(footprint) && !follows_barrier &&
         !session.order().has_stale_routes() && !session.hub().gateway().router().is_migrating() &&
         (footprint.is_one_group() || session.replies().has_only_procedures());
}

/// Returns whether a script or EXEC can start while earlier commands are in flight. It never can
/// while MONITOR or CLIENT TRACKING is active, because they must see the commands inside it in
/// order.
bool may_pipeline_script_or_exec(Session& session, const commands::CommandSpec& spec,
                                 std::span<const std::string_view> args) {
  Footprint footprint;
  if (spec.id != commands::CommandId::kExec) {
    footprint.add(session.hub().gateway().layout(), session.database(), spec, args);
  } else if (session.watches().empty() && session.transaction().is_self_contained() &&
             session.transaction().queued_bytes() < kLargeValueBytes) {
    QueuePlan plan = plan_segment(session, 0);
    if (plan.runs_key_by_key) {
      return false;
    }
    footprint = std::move(plan.footprint);
  }
  return !is_observed(session) && may_pipeline(session, footprint);
}

bool may_cross_wan(Session& session, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args) {
  if (spec.id != commands::CommandId::kExec) {
    return spec.id == commands::CommandId::kWait || spec.id == commands::CommandId::kWaitaof ||
           is_script_call(spec) ||
           (is_on_keys(spec) && !stays_in_site(session, session.database(), spec, args));
  }
  bool crosses = !session.watches().empty();
  session.transaction().for_each([&](const auto& queued, const auto& queued_args) {
    crosses = crosses || may_cross_wan(session, queued, queued_args);
  });
  return crosses;
}

}  // namespace

Need choose_lane(Session& session, const commands::CommandSpec& spec,
                 std::span<const std::string_view> args) {
  const Account& account = session.account();
  const bool is_behind_wan = account.lane == Need::kWanOperations && account.operations != 0;
  return is_behind_wan || may_cross_wan(session, spec, args) ? Need::kWanOperations
                                                             : Need::kOperations;
}

bool stays_in_site(Session& session, uint8_t database, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args) {
  const StoreGateway& gateway = session.hub().gateway();
  if (!gateway.has_several_sites() ||
      !(is_pure_read(spec, args) || is_mergeable_write(spec, args))) {
    return false;
  }
  bool are_local = true;
  commands::for_each_key(spec, args, [&](size_t index) {
    are_local =
        are_local && gateway.has_local_scope(gateway.layout().client_key(database, args[index]));
  });
  return are_local;
}

bool may_share_transaction(Session& session, const commands::CommandSpec* spec,
                           std::span<const std::string_view> args) {
  return spec != nullptr && spec->accepts_arg_count(args.size()) && is_on_keys(*spec) &&
         suits_procedure(*spec, args) && !is_script_call(*spec) &&
         !spec->has(commands::CommandFlag::kBlocking) && session.watches().empty() &&
         !session.replies().skips_next() && session.tracker() == nullptr &&
         session.transaction().queued_bytes() + Transaction::bytes_of(args) < kLargeValueBytes &&
         session.user().check(*spec, args).denial == access::Denial::kNone &&
         !stays_in_site(session, session.database(), *spec, args);
}

commands::CommandHandler route_command(Session& session, const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args) {
  const bool is_idle = session.replies().slots().empty();
  if (is_idle) {
    session.order().set_stale_routes(false);
  }
  if (spec.id == commands::CommandId::kExec) {
    session.transaction().check_access(session.user());
  }
  if (spec.id == commands::CommandId::kExec || is_script_call(spec)) {
    return is_idle || may_pipeline_script_or_exec(session, spec, args) ? spec.run : nullptr;
  }
  Footprint footprint;
  if (is_on_keys(spec)) {
    footprint.add(session.hub().gateway().layout(), session.database(), spec, args);
  }
  const bool is_chained = std::ranges::any_of(
      footprint.groups, [&](const auto& used) { return session.order().has_chain(used.first); });
  const bool has_stages =
      footprint.keys > 1 || computes_keys(spec) || commands::is_compare_and_set(spec, args) ||
      (spec.waits_for_all && spec.has(commands::CommandFlag::kWrite) && !spec.keys.are_streams);
  const bool stays_parallel =
      is_per_key(spec) && footprint.spans_groups() && !spec.has(commands::CommandFlag::kWrite);
  if (footprint.keys != 0 && (has_stages || is_chained) && suits_procedure(spec, args) &&
      !stays_parallel && !stays_in_site(session, session.database(), spec, args)) {
    return is_idle || may_pipeline(session, footprint) ? run_as_procedure : nullptr;
  }
  const bool may_overlap = session.order().empty() || spec.id == commands::CommandId::kMulti ||
                           (!is_chained && may_pipeline(session, footprint));
  return is_idle || (may_overlap && !spec.waits_for_all) ? spec.run : nullptr;
}

}  // namespace kindred::session
