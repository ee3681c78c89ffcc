#include "replication/membership/changes/admissions.h"

#include <algorithm>
#include <string>

#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/cluster.h"
#include "replication/membership/formation/formation.h"

namespace kindred::membership {
namespace {

constexpr uint64_t kGatherUs = 1'000'000;  // Joins within this time are committed as a batch.
// Random jitter that keeps members from proposing the same change simultaneously.
constexpr uint64_t kSpreadUs = 200'000;
constexpr uint64_t kAdmitAgainUs = 1'000'000;
constexpr uint64_t kNewcomerKeptUs = 5'000'000;
constexpr uint64_t kWarnAgainUs = 60'000'000;

}  // namespace

bool Admissions::note_newcomer(const Hello& hello, LocalTime now) {
  std::erase_if(newcomers_, [&](const auto& entry) {
    return entry.second.member.peer_address == hello.member.peer_address &&
           entry.second.member.directory != hello.member.directory;
  });
  if (newcomers_.size() >= kNewcomersMax && !newcomers_.contains(hello.member.id)) {
    return false;
  }
  Newcomer& newcomer = newcomers_[hello.member.id];
  const Joining joining =
      hello.joining_cluster == self_.config().cluster_id ? hello.joining : Joining::kBound;
  if (newcomer.joining != Joining::kAtOnce) {
    newcomer.due_us = now.mono_us + kGatherUs + self_.ports.random() % kSpreadUs;
  }
  newcomer.member = hello.member;
  newcomer.joining = joining;
  newcomer.heard_us = now.mono_us;
  return true;
}

void Admissions::refuse_for_lack_of_seeds(const Member& newcomer, LocalTime now) {
  if (warn_again_us_ <= now.mono_us) {
    warn_again_us_ = now.mono_us + kWarnAgainUs;
    const std::string address = address_text(newcomer.peer_address);
    self_.ports.log(LogLevel::kWarning, "Could not admit the node at " + address + ": " +
                                            needs_seed("this node", address));
  }
}

std::vector<Member> Admissions::waiting_nodes() const {
  std::vector<Member> members;
  for (const auto& [id, newcomer] : newcomers_) {
    members.push_back(newcomer.member);
  }
  return members;
}

bool Admissions::are_all_willing(std::string_view datacenter) const {
  return std::ranges::none_of(newcomers_, [&](const auto& entry) {
    return entry.second.member.datacenter == datacenter && entry.second.joining == Joining::kBound;
  });
}

const Admissions::Newcomer* Admissions::find_newcomer(std::string_view text) const {
  const auto found = std::ranges::find_if(newcomers_, [&](const auto& entry) {
    const Member& member = entry.second.member;
    return address_text(member.peer_address) == text || member.name == text;
  });
  return found == newcomers_.end() ? nullptr : &found->second;
}

// Checks whether a member uses a different data directory than the configuration lists, as happens
// after a wipe or restore. If so, this schedules a configuration change that records the new
// directory. The member takes no part in any majority until that change commits.
void Admissions::note_directory(NodeId member, DirectoryId directory, LocalTime now) {
  const Member* listed = self_.config().find_member(member);
  if (listed == nullptr || listed->directory == directory) {
    readmissions_.erase(member);
    return;
  }
  Readmission& readmission = readmissions_[member];
  if (readmission.directory != directory) {
    readmission = {directory, listed->directory, now.mono_us + self_.ports.random() % kSpreadUs};
  }
}

void Admissions::admit(LocalTime now, ClusterConfig* next) const {
  const bool is_due = std::ranges::any_of(newcomers_, [&](const auto& entry) {
    return entry.second.joining == Joining::kAtOnce && entry.second.due_us <= now.mono_us;
  });
  for (const auto& [id, newcomer] : newcomers_) {
    if (is_due && newcomer.joining == Joining::kAtOnce) {
      const Result<> joined = apply_change({ChangeKind::kJoin, 0, newcomer.member}, false, next);
      if (!joined) {
        self_.ports.log(LogLevel::kWarning, "Could not admit the node at " +
                                                address_text(newcomer.member.peer_address) + ": " +
                                                joined.error());
      }
    }
  }
  for (const auto& [id, readmission] : readmissions_) {
    const auto member = std::ranges::find(next->members, id, &Member::id);
    if (readmission.due_us <= now.mono_us && member != next->members.end() &&
        member->directory == readmission.replaces &&
        !is_needed_against_former_replicas(*next, id)) {
      readmit(*member, readmission.directory, next);
    }
  }
}

void Admissions::forget_admitted() {
  std::erase_if(newcomers_, [this](const auto& entry) {
    return find_predecessor(self_.config(), entry.second.member) != nullptr;
  });
  std::erase_if(readmissions_, [this](const auto& entry) {
    const Member* listed = self_.config().find_member(entry.first);
    return listed == nullptr || listed->directory != entry.second.replaces;
  });
}

bool Admissions::tick(LocalTime now) {
  std::erase_if(newcomers_, [&](const auto& entry) {
    return entry.second.heard_us + kNewcomerKeptUs <= now.mono_us;
  });
  if (next_deadline_us() <= now.mono_us) {
    admit_again_us_ = now.mono_us + kAdmitAgainUs;
    return true;
  }
  return false;
}

uint64_t Admissions::next_deadline_us() const {
  uint64_t next = Liveness::kNever;
  for (const auto& [id, newcomer] : newcomers_) {
    if (newcomer.joining == Joining::kAtOnce) {
      next = std::min(next, newcomer.due_us);
    }
  }
  for (const auto& [id, readmission] : readmissions_) {
    next = std::min(next, readmission.due_us);
  }
  return std::max(next, admit_again_us_);
}

}  // namespace kindred::membership
