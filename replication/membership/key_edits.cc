#include "replication/membership/key_edits.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/membership/ring_plan.h"

namespace kindred {

namespace {

constexpr std::string_view kPhaseTaken = "ERR another node has already advanced the key migration";

void list_databases(ClusterDocument* next) {
  std::vector<Database> all;
  for (DatabaseId id = 0; id < kDatabases; ++id) {
    all.push_back(next->database(id));
  }
  next->databases = std::move(all);
}

/// Omits the list if all databases have their defaults, so that equal configurations have equal
/// encodings.
void drop_needless_list(ClusterDocument* next) {
  for (DatabaseId id = 0; id < kDatabases; ++id) {
    if (next->database(id) != Database{id, next->flush_stamp}) {
      return;
    }
  }
  next->databases.clear();
}

/// Gives all partitions a new epoch, so that a node that missed the edit cannot reach a quorum.
void renew_all_epochs(ClusterDocument* next) {
  next->epochs.assign(next->ring.partition_count(), next->epoch);
}

bool is_at(const Regrouping& regrouping, Regrouping::Phase phase, uint64_t since_epoch) {
  return regrouping.phase == phase && regrouping.since_epoch == since_epoch;
}

}  // namespace

void flush_databases(DatabaseSet flushed, Stamp stamp, ClusterDocument* next) {
  list_databases(next);
  bool is_news = false;
  for (DatabaseId id = 0; id < kDatabases; ++id) {
    if (has_database(flushed, id) && next->databases[id].flush_stamp < stamp) {
      next->databases[id].flush_stamp = stamp;
      is_news = true;
    }
  }
  if (is_news) {
    next->flush_stamp = std::max(stamp, next->flush_stamp + 1);
    renew_all_epochs(next);
  }
  drop_needless_list(next);
}

std::string swap_databases(uint8_t one, uint8_t other, const ClusterDocument& seen,
                           ClusterDocument* next) {
  const DatabaseId first = seen.database_numbered(one);
  const DatabaseId second = seen.database_numbered(other);
  const std::pair numbers(next->database(first).number, next->database(second).number);
  if (numbers != std::pair(one, other) && numbers != std::pair(other, one)) {
    return "TRYAGAIN a concurrent SWAPDB changed one of these databases";
  }
  list_databases(next);
  next->databases[first].number = other;
  next->databases[second].number = one;
  drop_needless_list(next);
  renew_all_epochs(next);
  return {};
}

std::string begin_regrouping(const Keyspaces& wanted, NodeId driver, ClusterDocument* next) {
  if (next->regrouping.is_under_way()) {
    return std::string(kRegroupingUnderWay);
  }
  ClusterDocument trial = *next;
  trial.keyspaces = wanted;
  std::string error = add_layers(&trial);
  if (error.empty()) {
    next->regrouping = {Regrouping::Phase::kClosing, next->epoch, driver, wanted};
  }
  return error;
}

std::string give_up_regrouping(uint64_t since_epoch, ClusterDocument* next) {
  if (!is_at(next->regrouping, Regrouping::Phase::kClosing, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->regrouping = {};
  return {};
}

std::string begin_carrying(uint64_t since_epoch, ClusterDocument* next) {
  if (!is_at(next->regrouping, Regrouping::Phase::kClosing, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->regrouping.phase = Regrouping::Phase::kCarrying;
  std::swap(next->keyspaces, next->regrouping.other);
  renew_all_epochs(next);
  return {};
}

std::string end_regrouping(uint64_t since_epoch, ClusterDocument* next) {
  if (!is_at(next->regrouping, Regrouping::Phase::kCarrying, since_epoch)) {
    return std::string(kPhaseTaken);
  }
  next->regrouping = {};
  list_databases(next);
  ++next->flush_stamp;
  renew_all_epochs(next);
  return {};
}

}  // namespace kindred
