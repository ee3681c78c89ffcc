#include "replication/membership/consensus/voter_census.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {

bool VoterCensus::is_up(NodeId member) const {
  const MemberView* view = self_.liveness.find(member);
  return member == self_.id() || (view != nullptr && view->is_up);
}

DirectoryId VoterCensus::directory_of(const Member& member) const {
  if (member.id == self_.id()) {
    return self_.sender().directory;
  }
  // A report from before the installed configuration may name a directory that it has replaced.
  const MemberView* view = self_.liveness.find(member.id);
  const bool is_current = view != nullptr && view->config >= number_of(self_.config());
  return is_current && view->directory != 0 ? view->directory : member.directory;
}

VoterCensus::Standing VoterCensus::standing_of(const Member& member) const {
  if (!is_up(member.id)) {
    return Standing::kDown;
  }
  return directory_of(member) == member.directory ? Standing::kVoter : Standing::kReplaced;
}

bool VoterCensus::has_majority(const std::set<NodeId>& excluded) const {
  const auto votes = [&](const Member& member) {
    return standing_of(member) == Standing::kVoter && !excluded.contains(member.id);
  };
  return std::ranges::count_if(self_.config().members, votes) >
         std::ssize(self_.config().members) / 2;
}

bool VoterCensus::is_behind() const {
  return std::ranges::any_of(self_.liveness.views(), [this](const MemberView& view) {
    return view.is_up && view.config > number_of(self_.config());
  });
}

void VoterCensus::readmit_all(ClusterConfig* next) const {
  for (Member& member : next->members) {
    if (standing_of(member) == Standing::kReplaced) {
      readmit(member, directory_of(member), next);
    }
  }
}

std::string VoterCensus::names_of(Standing standing) const {
  const auto& members = self_.config().members;
  std::string names;
  for (const Member& member : members) {
    if (standing_of(member) == standing) {
      const bool is_unique = std::ranges::count(members, member.name, &Member::name) == 1;
      names.append(names.empty() ? "" : " ").append(is_unique ? member.name : id_text(member.id));
    }
  }
  return names;
}

/// Returns the command that removes all members that are down.
std::string VoterCensus::removal_command(bool is_reply) const {
  std::set<std::string> up;
  std::set<std::string> down;
  for (const Member& member : self_.config().members) {
    (is_up(member.id) ? up : down).insert(member.datacenter);
  }
  std::string sites;
  for (const std::string& site : down) {
    if (site.empty() || up.contains(site)) {
      const std::string names = names_of(Standing::kDown);
      return is_reply ? "RING REMOVE " + names + " FORCE"
                      : "`kindred-ctl remove " + names + " --force`";
    }
    sites.append(" ").append(site);
  }
  return is_reply || down.size() > 1 ? "RING REMOVE DATACENTER" + sites + " FORCE"
                                     : "`kindred-ctl remove --datacenter" + sites + " --force`";
}

std::string VoterCensus::advice(bool is_reply) const {
  if (has_majority()) {
    return "the members did not vote in time; check RING MEMBERS and their disks, and retry";
  }
  const std::string replaced = names_of(Standing::kReplaced);
  const std::string down = names_of(Standing::kDown);
  const std::string cause =
      replaced.empty() ? "" : "members with a new data directory cannot vote (" + replaced + "); ";
  if (down.empty()) {
    return cause + "if their old directories are lost for good, run RING RECOVER";
  }
  return cause +
         "start the members that are down or, if they and their data are lost for good, run " +
         removal_command(is_reply);
}

std::string VoterCensus::why_replacement_waits(const Member& member) const {
  const ClusterConfig& config = self_.config();
  const Standing standing = standing_of(member);
  if (standing == Standing::kReplaced && !has_majority()) {
    return "too few members can vote to reject its old data directory; " + advice();
  }
  if (standing == Standing::kReplaced && is_needed_against_former_replicas(config, member.id)) {
    return "its old data directory, alone or with others that were replaced or removed, is a "
           "majority of some partition; start it with that directory or, if that is lost for good, "
           "run RING RECOVER on a member that kept its own";
  }
  if (standing != Standing::kVoter || !member.is_replacement) {
    return {};
  }
  std::set<NodeId> down;
  for (PartitionIndex partition = 0; partition < config.ring.partition_count(); ++partition) {
    const auto owners = config.ring.owners(partition);
    const auto rejects = [&](NodeId node) { return node != member.id && is_up(node); };
    if (config.ring.owns(partition, member.id) &&
        std::ranges::count_if(owners, rejects) <= (std::ssize(owners) - 1) / 2) {
      std::ranges::remove_copy_if(owners, std::inserter(down, down.end()),
                                  [this](NodeId node) { return is_up(node); });
    }
  }
  std::string names;
  for (const NodeId node : down) {
    names.append(names.empty() ? "" : ", ").append(config.find_member(node)->name);
  }
  return down.empty() ? ""
                      : "the other replicas must reject its old data directory and supply "
                        "their data, but some are down; start or reconnect " +
                            names;
}

std::string VoterCensus::refusal(std::string_view action, std::string_view outcome) const {
  return "NOMAJORITY " + std::string(action) + " needs a majority of the " +
         std::to_string(self_.config().members.size()) +
         " members, up=" + std::to_string(self_.liveness.up_count()) + ", " + std::string(outcome) +
         "; " + advice(/*is_reply=*/true);
}

bool VoterCensus::take_deadlock() {
  const bool was_deadlocked =
      std::exchange(is_deadlocked_, self_.liveness.are_all_up() && !has_majority() && !is_behind());
  return is_deadlocked_ && !was_deadlocked;
}

}  // namespace kindred::membership
