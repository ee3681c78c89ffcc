#include "replication/coordinator/read/scan_quorum.h"

#include <algorithm>

namespace kindred::coordinator {

namespace {

/// Raises `quorum` so that it overlaps the writes of `keyspace`, which may be null.
void cover_keyspace(const core::Topology& topology, uint16_t partition, const Keyspace* keyspace,
                    ScanQuorum* quorum) {
  core::QuorumDefaults configured = topology.quorum_of(keyspace);
  const auto replicas = static_cast<uint8_t>(topology.cluster().replicas_for_quorum(partition));
  const uint8_t length = topology.group(partition, configured.scope).serving.size;
  if (configured.scope == QuorumScope::kLocal && topology.may_be_local(partition)) {
    quorum->in_site =
        std::max(quorum->in_site,
                 core::resolve_local_quorum({}, configured, replicas, length).overlapping_read);
    quorum->needed = std::max(quorum->needed, quorum->in_site);
    return;
  }
  // The overlap alone is sufficient, and unlike R it often fits within one site.
  configured.read = topology.sites().has_remote() ? uint8_t{1} : topology.quorum_of(nullptr).read;
  quorum->needed = std::max(
      quorum->needed, core::resolve_quorum({}, configured, replicas, length).overlapping_read);
  quorum->is_local = false;
}

/// A key migration discards the keys that it has not copied, so it must find those of every site.
/// A transaction commits on a majority even if it misses a higher W.
ScanQuorum migration_scan_quorum(const core::Topology& topology, uint16_t partition) {
  const auto replicas = static_cast<uint8_t>(topology.cluster().replicas_for_quorum(partition));
  core::QuorumDefaults configured = topology.quorum_of(nullptr);
  configured.write =
      std::min(core::smallest_write_quorum(topology.cluster(), partition, configured),
               quorum_size(kMajorityQuorum, replicas));
  const uint8_t length = topology.replica_count_of(partition);
  return {.needed = core::resolve_quorum({}, configured, replicas, length).overlapping_read,
          .is_local = false};
}

}  // namespace

ScanQuorum scan_quorum(const core::Topology& topology, uint16_t partition,
                       std::string_view within) {
  if (topology.cluster().key_migration.is_under_way()) {
    return migration_scan_quorum(topology, partition);
  }
  const Keyspaces& keyspaces = topology.cluster().keyspaces;
  ScanQuorum quorum;
  cover_keyspace(topology, partition,
                 within.empty() ? nullptr : covering_keyspace(keyspaces, within), &quorum);
  for (const Keyspace& keyspace : keyspaces) {
    if (within.empty() || is_within(keyspace.pattern, within)) {
      cover_keyspace(topology, partition, &keyspace, &quorum);
    }
  }
  return quorum;
}

}  // namespace kindred::coordinator
