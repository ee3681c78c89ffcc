#include "protocol/record/conversion.h"

#include "protocol/record/member_fields.h"

#include <functional>

namespace kindred::record {

namespace {

using OldReader = codec::Reader<>;

/// Kindred 0.10 wrote the first format if a configuration had no directives or eviction rules.
constexpr uint16_t kFormatWithoutSettings = 6;
constexpr uint16_t kFormatWithSettings = 7;
constexpr membership::ProtocolVersion kProtocolOfKindred010 = 8;

void read_old_member(OldReader& io, membership::Member& member) {
  io(member.id, member.directory, member.name, member.client_address, member.peer_address);
  io(member.zone, member.weight);
}

void read_old_keyspaces(OldReader& io, Keyspaces& keyspaces) {
  io.list(keyspaces, kKeyspacesMax, [&io](Keyspace& keyspace) {
    bool is_together = false;
    io(keyspace.pattern, keyspace.replicas, keyspace.read, keyspace.write);
    io.flags(keyspace.has_registers, is_together);
    if (is_together) {
      io(keyspace.together.emplace());
    }
    io(keyspace.resolver, keyspace.ttl_ms);
  });
}

/// The epochs are run-length encoded, and an empty run ends them.
void read_old_epochs(OldReader& io, size_t partitions, std::vector<uint64_t>& epochs) {
  for (uint64_t run = io.stream.varint(); run != 0; run = io.stream.varint()) {
    const uint64_t epoch = io.stream.u64();
    io.check(run <= partitions - epochs.size());
    epochs.insert(epochs.end(), io.stream.ok() ? run : 0, epoch);
  }
}

void read_old_changes(OldReader& io, size_t partitions, membership::ClusterConfig& cluster) {
  for (membership::Member& member : cluster.members) {
    io.flags(member.is_leaving);
  }
  io.list(cluster.moves, partitions, [&io](membership::Move& move) {
    move.partition = io.stream.u16();
    io.choice(move.phase, membership::MovePhase::kReadNew);
    move.new_replicas.resize(io.stream.u8());
    std::ranges::for_each(move.new_replicas, std::ref(io));
  });
  read_old_epochs(io, partitions, cluster.epochs);
  io.list(cluster.staged, membership::kStagedMax, [&io](membership::StagedChange& change) {
    io.choice(change.kind, membership::ChangeKind::kMatchReplicas);
    io.check(change.kind >= membership::ChangeKind::kJoin);
    io(change.node);
    read_old_member(io, change.joining);
  });
  io.list(cluster.ancestors, membership::kAncestorsMax,
          [&io](auto& ancestor) { io(ancestor.generation, ancestor.epoch); });
}

/// These fields were appended to the format, and complete the objects that precede them.
void read_old_additions(OldReader& io, uint16_t format, membership::ClusterConfig& cluster) {
  const auto for_each_keyspace = [&cluster](const auto& read) {
    std::ranges::for_each(cluster.keyspaces, read);
    std::ranges::for_each(cluster.key_migration.other, read);
  };
  io(cluster.protocol_version, cluster.default_layer.max_replicas,
     cluster.default_layer.reducing_to);
  for (uint32_t layer = 0; layer <= cluster.layers.size(); ++layer) {
    io(cluster.layer_at(layer).raised_from);
  }
  for (membership::Member& member : cluster.members) {
    io(member.datacenter);
  }
  for (membership::StagedChange& change : cluster.staged) {
    io(change.joining.datacenter, change.replicas);
  }
  for_each_keyspace([&io](Keyspace& keyspace) {
    if (const uint8_t scope = io.stream.u8(); scope != 0) {
      io.check(scope <= 2);
      keyspace.scope = scope == 1 ? QuorumScope::kGlobal : QuorumScope::kLocal;
    }
    io(keyspace.leader_datacenter);
  });
  if (format == kFormatWithSettings) {
    io.list(cluster.settings, membership::kSettingsMax,
            [&io](auto& setting) { io(setting.name, setting.value); });
    for_each_keyspace([&io](Keyspace& keyspace) { io(keyspace.evict); });
  }
}

void read_old_cluster(OldReader& io, uint16_t format, membership::ClusterConfig& cluster) {
  io(cluster.cluster_id, cluster.generation, cluster.epoch, cluster.replicas, cluster.flush_stamp);
  io.list(cluster.members, membership::kMembersMax,
          [&io](membership::Member& member) { read_old_member(io, member); });
  io.list(cluster.tag_keys, membership::kTagKeysMax, [&io](auto& key) { io(key.id, key.secret); });
  uint32_t partitions = 0;
  uint32_t replicas = 0;
  uint32_t list_length = 0;
  io(partitions, replicas, list_length);
  const uint64_t owner_count = uint64_t{partitions} * list_length;
  io.check(partitions <= size_t{kSlotCount} * kLayersMax &&
           owner_count <= io.stream.remaining() / sizeof(NodeId));
  std::vector<NodeId> owners(io.stream.ok() ? owner_count : 0);
  std::ranges::for_each(owners, std::ref(io));
  read_old_changes(io, partitions, cluster);
  read_old_keyspaces(io, cluster.keyspaces);
  io.list(cluster.users, membership::kUsersMax, [&io](auto& user) { io(user.name, user.rules); });
  io.list(cluster.layers, kLayersMax - 1,
          [&io](auto& layer) { io(layer.pattern, layer.max_replicas, layer.reducing_to); });
  io.list(cluster.databases, kDatabases,
          [&io](auto& database) { io(database.number, database.flush_stamp); });
  io.choice(cluster.key_migration.phase, membership::KeyMigration::Phase::kMigrating);
  io(cluster.key_migration.since_epoch, cluster.key_migration.driver);
  read_old_keyspaces(io, cluster.key_migration.other);
  read_old_additions(io, format, cluster);
  cluster.ring = codec::checked_ring(io.stream, partitions, replicas, list_length,
                                     std::move(owners), 1 + cluster.layers.size());
}

}  // namespace

ClusterBytes convert_cluster(uint16_t format, std::string_view bytes,
                             membership::ClusterConfig* cluster) {
  if (format < kFormatWithoutSettings) {
    return ClusterBytes::kVersionOlder;
  }
  OldReader io{ByteReader(bytes)};
  read_old_cluster(io, format, *cluster);
  if (!io.stream.complete() || cluster->protocol_version > kProtocolOfKindred010) {
    return ClusterBytes::kDamaged;
  }
  if (cluster->protocol_version < kProtocolOfKindred010) {
    return ClusterBytes::kVersionOlder;
  }
  cluster->protocol_version = membership::kSupportedProtocols.oldest;
  // Each partition has had a log of its own. They are merged once all members are up.
  cluster->log_groups = {.per_replica_set = 1, .lanes = 1};
  // A list that names only the basic databases means that the others have never been flushed.
  if (cluster->databases.size() == kBasicDatabases) {
    for (unsigned id = kBasicDatabases; id < kDatabases; ++id) {
      cluster->databases.push_back({static_cast<uint8_t>(id), 0});
    }
  }
  return ClusterBytes::kValid;
}

}  // namespace kindred::record
