#include "server/session/transactions/queue_plan.h"

#include <algorithm>

#include "protocol/resp/number.h"
#include "server/session/command_routing.h"
#include "server/session/command_traits.h"
#include "server/session/hub.h"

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
  if (!session.watches().empty() || plan->commands.empty() ||
      !std::ranges::all_of(plan->commands, is_local)) {
    return;
  }
  plan->footprint.is_local = plan->footprint.is_one_key;
  plan->runs_key_by_key = !plan->footprint.is_local;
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
  return plan;
}

}  // namespace kindred::session
