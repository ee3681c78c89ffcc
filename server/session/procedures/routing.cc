#include "server/session/procedures/routing.h"

#include <algorithm>

#include "protocol/command/comparison.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/number.h"
#include "server/session/command_traits.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/hub.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::session {

namespace {

class SegmentPlanner {
 public:
  SegmentPlanner(Session& session, size_t start)
      : layout_(session.hub().gateway().layout()),
        queue_(session.transaction()),
        database_(session.database()),
        database_count_(session.database_count()),
        version_(session.resp_version()) {
    plan_.end = start;
    if (start == 0) {
      for (const WatchedKey& key : session.watches().all()) {
        plan_.footprint.add(layout_, key.database, key.name);
      }
    }
  }

  QueuePlan plan() {
    while (plan_.end < queue_.size() && !is_ended_) {
      const size_t position = plan_.end++;
      const ProcedureCommand command{&queue_.spec_of(position), queue_.args_of(position), database_,
                                     version_};
      if (!queue_.is_refused(position)) {
        is_on_keys(*command.spec) ? add_on_keys(position, command) : add_other(position, command);
      }
    }
    // Do not send the leader a SCAN, KEYS, DBSIZE or RANDOMKEY that comes after the last write. It
    // can run after the commit instead, so that no key stays locked while it scans.
    std::erase_if(plan_.commands, [this](const auto& entry) {
      return entry.first >= writes_end_ && reads_whole_store(*entry.second.spec);
    });
    return std::move(plan_);
  }

 private:
  void add_on_keys(size_t position, const ProcedureCommand& command) {
    const commands::CommandSpec& spec = *command.spec;
    plan_.footprint.add(layout_, database_, spec, command.args);
    plan_.commands.emplace_back(position, command);
    if (has_effect(spec)) {
      writes_end_ = position + 1;
      plan_.needs_overlay = plan_.uses_whole_store;
    }
    if (plan_.obstacle == nullptr) {
      plan_.obstacle = is_script_call(spec) ? affects_scripts_ : affects_replies_;
    }
  }

  void add_other(size_t position, const ProcedureCommand& command) {
    const commands::CommandSpec& spec = *command.spec;
    const int64_t number =
        command.args.size() > 1 ? resp::parse_int64(command.args[1]).value_or(-1) : -1;
    plan_.has_other_effects |= has_effect(spec);
    plan_.changes_tracking |= spec.id == commands::CommandId::kClientTracking;
    if (changes_whole_store(spec)) {
      add_store_change(position, command);
    } else if (reads_whole_store(spec)) {
      plan_.uses_whole_store = true;
      plan_.commands.emplace_back(position, command);
    } else if (spec.id == commands::CommandId::kSelect && number >= 0 && number < database_count_) {
      database_ = static_cast<uint8_t>(number);
    } else if (spec.id == commands::CommandId::kHello && (number == 2 || number == 3)) {
      version_ = static_cast<resp::RespVersion>(number);
      // A HELLO with AUTH or SETNAME may fail, so the user and protocol version of the following
      // commands are unknown until it has run.
      if (command.args.size() > 2) {
        affects_replies_ = version_ != command.version ? &spec : affects_replies_;
        add_prerequisite(spec);
      }
    } else if (spec.id == commands::CommandId::kAuth ||
               spec.id == commands::CommandId::kScriptFlush ||
               spec.has(commands::CommandFlag::kWrite)) {
      add_prerequisite(spec);  // The only writes that reach this point are FUNCTION subcommands.
    }
  }

  /// A flush or swap is atomic by itself, so it runs as usual if the transaction uses no other
  /// data. Otherwise the leader runs a flush as a deletion of every key.
  void add_store_change(size_t position, const ProcedureCommand& command) {
    plan_.uses_whole_store = true;
    bool is_alone = plan_.footprint.keys == 0 && writes_end_ == 0;
    for (size_t later = position + 1; later < queue_.size() && is_alone; ++later) {
      is_alone = !is_on_keys(queue_.spec_of(later)) && !changes_whole_store(queue_.spec_of(later));
    }
    if (!is_alone) {
      plan_.commands.emplace_back(position, command);
      writes_end_ = position + 1;
      plan_.needs_overlay = true;
      plan_.obstacle = is_flush(*command.spec) ? plan_.obstacle : command.spec;
    }
  }

  /// Records a command that later scripts depend on but that the leader cannot run, such as AUTH or
  /// FUNCTION LOAD. If no key has been used or watched so far, the segment ends here, so that the
  /// command runs before those scripts. Otherwise a later script makes EXEC fail.
  void add_prerequisite(const commands::CommandSpec& spec) {
    affects_scripts_ = &spec;
    is_ended_ = plan_.footprint.keys == 0 && writes_end_ == 0;
  }

  const colocation::KeyLayout& layout_;
  const Transaction& queue_;
  uint8_t database_;
  uint32_t database_count_;
  resp::RespVersion version_;
  QueuePlan plan_;
  size_t writes_end_ = 0;
  const commands::CommandSpec* affects_scripts_ = nullptr;
  const commands::CommandSpec* affects_replies_ = nullptr;
  bool is_ended_ = false;
};

bool uses_only(const ProcedureCommand& command, uint8_t database, std::string_view key) {
  bool is_same =
      is_on_keys(*command.spec) && !computes_keys(*command.spec) && command.database == database;
  commands::for_each_key(*command.spec, command.args,
                         [&](size_t index) { is_same = is_same && command.args[index] == key; });
  return is_same;
}

/// Keeps the segment away from the leaders if none of its commands needs one.
void plan_locally(Session& session, QueuePlan* plan) {
  const auto is_local = [&](const auto& entry) {
    return stays_in_site(session, entry.second.database, *entry.second.spec, entry.second.args);
  };
  if (!session.watches().empty() || session.info().ignores_expiry || plan->commands.empty() ||
      !std::ranges::all_of(plan->commands, is_local)) {
    return;
  }
  plan->footprint.is_local = plan->footprint.is_one_key;
  plan->runs_key_by_key = !plan->footprint.is_local;
}

/// Lets a script or transaction that names one key run without a leader if its counters merge.
void plan_for_counters(const StoreGateway& gateway, Footprint* footprint) {
  if (merges_counters(gateway.keyspace_of(footprint->home))) {
    footprint->is_one_key = footprint->only_merges = true;
    footprint->is_local = gateway.has_local_scope(footprint->home);
  }
}

/// Returns whether a standalone command can be sent to a group's leader for atomic execution.
/// Blocking commands and the versioned commands (DGET, DPUT and so on) cannot.
bool suits_procedure(const commands::CommandSpec& spec, std::span<const std::string_view> args) {
  return (spec.has(commands::CommandFlag::kWrite) || spec.has(commands::CommandFlag::kReadonly)) &&
         !may_block(spec, args) && !is_on_versions(spec);
}

/// Returns whether a command on the groups in `footprint` can start while earlier commands of
/// the connection are in flight, without the risk of overtaking them.
bool may_pipeline(Session& session, const Footprint& footprint, bool is_strict) {
  const ReplySlot& head = session.replies().first();
  const bool follows_barrier =
      head.procedure.bytes == 0 && head.spec != nullptr && head.spec->waits_for_all;
  return footprint.keys != 0 && session.order().admits(footprint) && !follows_barrier &&
         (!is_strict || session.order().has_only_home(footprint.home_group)) &&
         !session.order().has_stale_routes() && !session.hub().gateway().router().is_migrating() &&
         (footprint.is_one_group() || session.replies().has_only_procedures());
}

/// Returns whether a script or EXEC can start while earlier commands are in flight. It never can
/// while MONITOR or CLIENT TRACKING is active, because they must see the commands inside it in
/// order.
bool may_pipeline_script_or_exec(Session& session, const commands::CommandSpec& spec,
                                 std::span<const std::string_view> args, bool is_strict) {
  Footprint footprint;
  if (spec.id != commands::CommandId::kExec) {
    footprint = footprint_of(session, spec, args);
  } else if (session.watches().empty() && session.transaction().is_self_contained() &&
             session.transaction().queued_bytes() < kLargeValueBytes) {
    QueuePlan plan = plan_segment(session, 0);
    if (plan.runs_key_by_key) {
      return false;
    }
    footprint = std::move(plan.footprint);
  }
  return !is_observed(session) && may_pipeline(session, footprint, is_strict);
}

bool may_cross_wan(Session& session, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args) {
  if (is_script_call(spec)) {
    return !footprint_of(session, spec, args).is_local;
  }
  if (spec.id != commands::CommandId::kExec) {
    return spec.id == commands::CommandId::kWait || spec.id == commands::CommandId::kWaitaof ||
           (is_on_keys(spec) && !stays_in_site(session, session.database(), spec, args));
  }
  bool crosses = !session.watches().empty();
  session.transaction().for_each([&](const auto& queued, const auto& queued_args) {
    crosses = crosses || may_cross_wan(session, queued, queued_args);
  });
  return crosses;
}

}  // namespace

QueuePlan plan_segment(Session& session, size_t start) {
  QueuePlan plan = SegmentPlanner(session, start).plan();
  const KeyRef& home = plan.footprint.home;
  plan.footprint.is_one_key =
      plan.footprint.is_one_group() && std::ranges::all_of(plan.commands, [&](const auto& entry) {
        return uses_only(entry.second, home.database, home.key);
      });
  plan_locally(session, &plan);
  if (plan.footprint.is_one_key && session.watches().empty()) {
    plan_for_counters(session.hub().gateway(), &plan.footprint);
  }
  return plan;
}

Footprint footprint_of(Session& session, const commands::CommandSpec& spec,
                       std::span<const std::string_view> args) {
  const StoreGateway& gateway = session.hub().gateway();
  Footprint footprint;
  footprint.add(gateway.layout(), session.database(), spec, args);
  if (is_script_call(spec) && footprint.is_one_group() &&
      uses_only({&spec, args, session.database()}, session.database(), footprint.home.key)) {
    plan_for_counters(gateway, &footprint);
  }
  return footprint;
}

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
      !(is_pure_read(spec, args) || gateway.is_mergeable(database, spec, args))) {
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

bool has_several_strict_keys(Session& session, const commands::CommandSpec& spec,
                             std::span<const std::string_view> args) {
  size_t count = 0;
  commands::for_each_key(spec, args, [&](size_t index) {
    count += count < 2 && session.hub().gateway().is_strict(session.key(args[index])) ? 1 : 0;
  });
  return count > 1 && !is_on_versions(spec);
}

commands::CommandHandler route_command(Session& session, const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args, bool is_strict) {
  const bool is_idle = session.replies().slots().empty();
  if (is_idle) {
    session.order().set_stale_routes(false);
  }
  if (spec.id == commands::CommandId::kExec) {
    session.transaction().check_access(session.user());
  }
  if (spec.id == commands::CommandId::kExec || is_script_call(spec)) {
    return is_idle || may_pipeline_script_or_exec(session, spec, args, is_strict) ? spec.run
                                                                                  : nullptr;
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
  if (stays_parallel && has_several_strict_keys(session, spec, args)) {
    return is_idle ? spec.run : nullptr;  // See read_snapshot().
  }
  if (footprint.keys != 0 && (has_stages || is_chained) && suits_procedure(spec, args) &&
      !stays_parallel && !stays_in_site(session, session.database(), spec, args)) {
    return is_idle || may_pipeline(session, footprint, is_strict) ? run_as_procedure : nullptr;
  }
  const bool may_overlap = session.order().empty() || spec.id == commands::CommandId::kMulti ||
                           (!is_chained && may_pipeline(session, footprint, is_strict));
  return is_idle || (may_overlap && !spec.waits_for_all) ? spec.run : nullptr;
}

}  // namespace kindred::session
