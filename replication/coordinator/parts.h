#pragma once

#include <utility>

#include "replication/atomic/leadership.h"
#include "replication/coordinator/leader_requests.h"
#include "replication/coordinator/local_state_loader.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/read/reads.h"
#include "replication/coordinator/request_router.h"
#include "replication/coordinator/requests.h"
#include "replication/coordinator/write/leaderless_writes.h"
#include "replication/coordinator/write/replica_waits.h"
#include "replication/coordinator/write/write_hints.h"
#include "replication/coordinator/write/writes.h"
#include "replication/replica/key_sync.h"

namespace kindred::coordinator {

/// The components of a Coordinator, which pass a request among themselves as it changes its stage.
struct Parts {
  Parts(core::ShardCore& shard_core, replica::Replica& own_replica, replica::KeySync& sync,
        atomic::Leadership& logs, atomic::ExchangePartition exchanger)
      : core(shard_core),
        replica(own_replica),
        key_sync(sync),
        leadership(logs),
        exchange(std::move(exchanger)) {}

  core::ShardCore& core;
  replica::Replica& replica;
  replica::KeySync& key_sync;
  atomic::Leadership& leadership;
  const atomic::ExchangePartition exchange;

  Requests requests{core};
  Quorums quorums{core, requests};
  LocalStateLoader own{core, requests};
  RequestRouter router{core, *this};
  LeaderRequests leader{core, *this};
  Reads reads{core, *this};
  Writes writes{core, *this};
  WriteHints hints{core, *this};
  LeaderlessWrites leaderless{core, *this};
  ReplicaWaits waits{core, *this};
};

}  // namespace kindred::coordinator
