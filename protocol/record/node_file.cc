#include "protocol/record/node_file.h"

#include "protocol/record/conversion.h"
#include "protocol/record/hash.h"
#include "protocol/record/member_fields.h"

namespace kindred::codec {

void fields(auto& io, Of<Keyspace> auto& keyspace) {
  io(keyspace.pattern, keyspace.replicas, keyspace.read, keyspace.write, keyspace.has_registers);
  io(keyspace.resolver, keyspace.ttl_ms, keyspace.together, keyspace.leader_datacenter);
  io(keyspace.evict, keyspace.sloppy, keyspace.merges_counters);
  io.optional(keyspace.scope, [&io](auto& scope) { io.choice(scope, QuorumScope::kLocal); });
}

void fields(auto& io, Of<Colocation> auto& rule) {
  io(rule.pattern, rule.slot);
}

void fields(auto& io, Of<membership::Layer> auto& layer) {
  io(layer.pattern, layer.max_replicas, layer.reducing_to, layer.raised_from);
}

void fields(auto& io, Of<membership::Move> auto& move) {
  io.choice(move.phase, membership::MovePhase::kReadNew);
  io.varint(move.partition);
  io(move.new_replicas);
}

void fields(auto& io, Of<membership::StagedChange> auto& change) {
  io.choice(change.kind, membership::ChangeKind::kMatchReplicas);
  io.check(change.kind >= membership::ChangeKind::kJoin);
  io(change.node, change.joining, change.replicas);
}

void fields(auto& io, Of<membership::KeyMigration> auto& migration) {
  io.choice(migration.phase, membership::KeyMigration::Phase::kMigrating);
  io(migration.since_epoch, migration.driver, migration.other);
}

void fields(auto& io, Of<membership::LogGroups> auto& groups) {
  io(groups.per_replica_set, groups.lanes, groups.epoch);
  io.list(groups.entries, UINT16_MAX + 1, [&io](auto& entry) {
    uint64_t unused = 0;  // Part of the stored format.
    io.varint(entry.group, entry.since, entry.adopted, unused);
    io(entry.sources);
  });
}

void ring_field(auto& io, Of<Ring> auto& ring, size_t layers) {
  uint32_t partitions = ring.partition_count();
  uint32_t replicas = ring.replicas();
  uint32_t list_length = ring.list_length();
  io(partitions, replicas, list_length);
  if constexpr (kIsReader<decltype(io)>) {
    std::vector<NodeId> owners;
    io(owners);
    ring = checked_ring(io.stream, partitions, replicas, list_length, std::move(owners), layers);
  } else {
    io.list(ring.flat_replicas(), kNoLimit);
  }
}

void cluster_fields(auto& io, Of<membership::ClusterConfig> auto& cluster) {
  io(cluster.cluster_id, cluster.generation, cluster.epoch, cluster.protocol_version);
  io(cluster.replicas, cluster.flush_stamp, cluster.barrier);
  io.list(cluster.members, membership::kMembersMax, [&io](auto& member) {
    io(member);
    io.flags(member.is_leaving, member.is_replacement, member.has_lost_peer);
  });
  io.list(cluster.tag_keys, membership::kTagKeysMax, [&io](auto& key) { io(key.id, key.secret); });
  io.list(cluster.ancestors, membership::kAncestorsMax,
          [&io](auto& ancestor) { io(ancestor.generation, ancestor.epoch); });
  io(cluster.default_layer);
  io.list(cluster.layers, kLayersMax - 1);
  ring_field(io, cluster.ring, 1 + cluster.layers.size());
  io.list(cluster.epochs, cluster.ring.partition_count(), [&io](auto& epoch) { io.varint(epoch); });
  io(cluster.moves, cluster.staged, cluster.log_groups);
  io(cluster.keyspaces, cluster.key_migration, cluster.key_migrations);
  io(cluster.colocations, cluster.other_colocations);
  io.list(cluster.databases, kDatabases,
          [&io](auto& database) { io(database.number, database.flush_stamp); });
  io.list(cluster.users, membership::kUsersMax, [&io](auto& user) { io(user.name, user.rules); });
  io.list(cluster.settings, membership::kSettingsMax,
          [&io](auto& setting) { io(setting.name, setting.value); });
}

}  // namespace kindred::codec

namespace kindred::record {

namespace {

constexpr std::string_view kClusterMagic = "KINDREDC";
constexpr uint16_t kClusterFormat = 8;
constexpr membership::ProtocolVersion kProtocolOfKindred10 = 9;

}  // namespace

void encode_cluster(const membership::ClusterConfig& cluster, std::string* out) {
  out->assign(kClusterMagic);
  codec::Writer io{ByteWriter(out)};
  io(kClusterFormat);
  codec::cluster_fields(io, cluster);
  io(hash64(*out));
}

ClusterBytes decode_cluster(std::string_view bytes, membership::ClusterConfig* cluster) {
  if (!bytes.starts_with(kClusterMagic)) {
    return ClusterBytes::kForeign;
  }
  if (!strip_checksum(&bytes) || bytes.size() < kClusterMagic.size()) {
    return ClusterBytes::kDamaged;
  }
  codec::Reader io{ByteReader(bytes.substr(kClusterMagic.size()))};
  const uint16_t format = io.stream.u16();
  *cluster = membership::ClusterConfig{};
  if (format != kClusterFormat) {
    return format > kClusterFormat ? ClusterBytes::kVersionNewer
                                   : convert_cluster(format, io.stream.rest(), cluster);
  }
  codec::cluster_fields(io, *cluster);
  // All nodes of 1.0 stop for the upgrade, so each can raise the version without the others.
  if (cluster->protocol_version == kProtocolOfKindred10) {
    cluster->protocol_version = membership::kSupportedProtocols.oldest;
  }
  return io.stream.complete() ? ClusterBytes::kValid : ClusterBytes::kDamaged;
}

}  // namespace kindred::record
