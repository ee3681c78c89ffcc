#include "protocol/record/node_file.h"

#include <optional>
#include <utility>
#include <vector>

#include "protocol/record/bytes.h"
#include "protocol/record/conversion.h"
#include "protocol/record/hash.h"

namespace kindred::record {

namespace {

constexpr std::string_view kNodeFileMagic = "KINDREDC";
constexpr uint16_t kNodeFileVersion = 8;
// The smallest encoded member has two ids, four empty strings, two ports and a weight.
constexpr size_t kMemberBytesMin = 2 * 8 + 4 + 2 * 2 + 4;
constexpr uint8_t kHasRegisters = 1;  // The bits in a keyspace's flag byte.
constexpr uint8_t kIsTogether = 2;
constexpr uint8_t kIsSloppy = 4;
constexpr uint8_t kIsNotSloppy = 8;
constexpr uint8_t kMemberIsLeaving = 1;  // The bits in a member's flag byte.
constexpr uint8_t kMemberIsReplacement = 2;
constexpr uint8_t kMemberHasLostPeer = 4;

void write_address(ByteWriter& writer, const membership::Address& address) {
  writer.sized(address.host);
  writer.u16(address.port);
}

void write_member(ByteWriter& writer, const membership::Member& member) {
  writer.u64(member.id);
  writer.u64(member.directory);
  writer.sized(member.name);
  write_address(writer, member.client_address);
  write_address(writer, member.peer_address);
  writer.sized(member.zone);
  writer.u32(member.weight);
}

void write_ring(ByteWriter& writer, const Ring& ring) {
  writer.u32(ring.partition_count());
  writer.u32(ring.replicas());
  writer.u32(ring.list_length());
  for (const NodeId owner : ring.flat_replicas()) {
    writer.u64(owner);
  }
}

void write_moves(ByteWriter& writer, const std::vector<membership::Move>& moves) {
  writer.varint(moves.size());
  for (const membership::Move& move : moves) {
    writer.u16(static_cast<uint16_t>(move.partition));
    writer.u8(static_cast<uint8_t>(move.phase));
    writer.u8(static_cast<uint8_t>(move.new_replicas.size()));
    for (const NodeId owner : move.new_replicas) {
      writer.u64(owner);
    }
  }
}

/// Run-length encodes the partition epochs, because adjacent partitions usually share one.
void write_epochs(ByteWriter& writer, const std::vector<uint64_t>& epochs) {
  for (size_t begin = 0; begin < epochs.size();) {
    size_t end = begin + 1;
    while (end < epochs.size() && epochs[end] == epochs[begin]) {
      ++end;
    }
    writer.varint(end - begin);
    writer.u64(epochs[begin]);
    begin = end;
  }
  writer.varint(0);
}

void write_staged(ByteWriter& writer, const std::vector<membership::StagedChange>& staged) {
  writer.varint(staged.size());
  for (const membership::StagedChange& change : staged) {
    writer.u8(static_cast<uint8_t>(change.kind));
    writer.u64(change.node);
    write_member(writer, change.joining);
  }
}

void write_ancestors(ByteWriter& writer, const std::vector<membership::Ancestor>& ancestors) {
  writer.varint(ancestors.size());
  for (const membership::Ancestor& ancestor : ancestors) {
    writer.u32(ancestor.generation);
    writer.u64(ancestor.epoch);
  }
}

void write_keyspaces(ByteWriter& writer, const Keyspaces& keyspaces) {
  writer.varint(keyspaces.size());
  for (const Keyspace& keyspace : keyspaces) {
    writer.sized(keyspace.pattern);
    writer.u8(keyspace.replicas);
    writer.u8(keyspace.read);
    writer.u8(keyspace.write);
    writer.u8((keyspace.has_registers ? kHasRegisters : 0) | (keyspace.together ? kIsTogether : 0) |
              (keyspace.sloppy == true ? kIsSloppy : 0) |
              (keyspace.sloppy == false ? kIsNotSloppy : 0));
    if (keyspace.together) {
      writer.u8(*keyspace.together);
    }
    writer.sized(keyspace.resolver);
    writer.u64(keyspace.ttl_ms);
  }
}

void write_layers(ByteWriter& writer, const std::vector<membership::Layer>& layers) {
  writer.varint(layers.size());
  for (const membership::Layer& layer : layers) {
    writer.sized(layer.pattern);
    writer.u8(layer.max_replicas);
    writer.u8(layer.reducing_to);
  }
}

void write_users(ByteWriter& writer, const std::vector<membership::CommittedUser>& users) {
  writer.varint(users.size());
  for (const membership::CommittedUser& user : users) {
    writer.sized(user.name);
    writer.sized(user.rules);
  }
}

void write_databases(ByteWriter& writer, const membership::ClusterConfig& cluster) {
  writer.varint(cluster.databases.size());
  for (const membership::Database& database : cluster.databases) {
    writer.u8(database.number);
    writer.u64(database.flush_stamp);
  }
  const membership::KeyMigration& key_migration = cluster.key_migration;
  writer.u8(static_cast<uint8_t>(key_migration.phase));
  writer.u64(key_migration.since_epoch);
  writer.u64(key_migration.driver);
  write_keyspaces(writer, key_migration.other);
}

/// Calls `visit` for the protocol version and for the fields that describe replication factors and
/// data centres, in the order of their encoding.
void visit_site_fields(auto& cluster, const auto& visit) {
  visit(cluster.protocol_version);
  visit(cluster.default_layer.max_replicas);
  visit(cluster.default_layer.reducing_to);
  for (uint32_t layer = 0; layer <= cluster.layers.size(); ++layer) {
    visit(cluster.layer_at(layer).raised_from);
  }
  for (auto& member : cluster.members) {
    visit(member.datacenter);
  }
  for (auto& change : cluster.staged) {
    visit(change.joining.datacenter);
    visit(change.replicas);
  }
  for (auto* keyspaces : {&cluster.keyspaces, &cluster.key_migration.other}) {
    for (auto& keyspace : *keyspaces) {
      visit(keyspace.scope);
      visit(keyspace.leader_datacenter);
    }
  }
}

void write_settings(ByteWriter& writer, const membership::ClusterConfig& cluster) {
  writer.varint(cluster.settings.size());
  for (const membership::CommittedSetting& setting : cluster.settings) {
    writer.sized(setting.name);
    writer.sized(setting.value);
  }
  for (const Keyspaces* keyspaces : {&cluster.keyspaces, &cluster.key_migration.other}) {
    for (const Keyspace& keyspace : *keyspaces) {
      writer.boolean(keyspace.evict.has_value());
      if (keyspace.evict.has_value()) {
        writer.boolean(*keyspace.evict);
      }
    }
  }
}

void write_log_groups(ByteWriter& writer, const membership::LogGroups& groups) {
  writer.u32(groups.per_replica_set);
  writer.u32(groups.lanes);
  writer.u64(groups.epoch);
  writer.varint(groups.entries.size());
  for (const membership::LogGroups::Entry& entry : groups.entries) {
    writer.u16(entry.group);
    writer.varint(entry.since);
    writer.varint(entry.adopted);
    writer.varint(entry.observed_sets);
    writer.varint(entry.sources.size());
    for (const uint16_t source : entry.sources) {
      writer.u16(source);
    }
  }
}

bool has_colocation_fields(const membership::ClusterConfig& cluster) {
  return cluster.key_migrations != 0 || !cluster.colocations.empty() ||
         !cluster.other_colocations.empty();
}

/// Writes nothing for a cluster that has never migrated keys or proposed an automatic rule.
void write_colocations(ByteWriter& writer, const membership::ClusterConfig& cluster) {
  if (!has_colocation_fields(cluster)) {
    return;
  }
  writer.u32(cluster.key_migrations);
  for (const Colocations* rules : {&cluster.colocations, &cluster.other_colocations}) {
    writer.varint(rules->size());
    for (const Colocation& rule : *rules) {
      writer.sized(rule.pattern);
      writer.u16(rule.slot);
    }
  }
}

struct SiteFieldWriter {
  void operator()(uint8_t number) const { writer.u8(number); }
  void operator()(uint16_t number) const { writer.u16(number); }
  void operator()(const std::string& text) const { writer.sized(text); }
  void operator()(const std::optional<QuorumScope>& scope) const {
    writer.u8(scope ? 1 + static_cast<uint8_t>(*scope) : 0);
  }

  ByteWriter& writer;
};

void write_tag_key(ByteWriter& writer, const membership::TagKey& key) {
  writer.u8(key.id);
  writer.raw({reinterpret_cast<const char*>(key.secret.data()), key.secret.size()});
}

std::string read_text(ByteReader& reader) {
  const std::string_view text = reader.sized();
  if (text.size() > kClusterTextBytesMax) {
    reader.fail();
    return {};
  }
  return std::string(text);
}

struct SiteFieldReader {
  void operator()(uint8_t& number) const { number = reader.u8(); }
  void operator()(uint16_t& number) const { number = reader.u16(); }
  void operator()(std::string& text) const { text = read_text(reader); }
  void operator()(std::optional<QuorumScope>& scope) const {
    if (const uint8_t code = reader.u8(); code != 0) {
      scope = static_cast<QuorumScope>(code - 1);
    }
    if (scope > QuorumScope::kLocal) {
      reader.fail();
    }
  }

  ByteReader& reader;
};

membership::Address read_address(ByteReader& reader) {
  membership::Address address;
  address.host = read_text(reader);
  address.port = reader.u16();
  return address;
}

membership::Member read_member(ByteReader& reader) {
  membership::Member member;
  member.id = reader.u64();
  member.directory = reader.u64();
  member.name = read_text(reader);
  member.client_address = read_address(reader);
  member.peer_address = read_address(reader);
  member.zone = read_text(reader);
  member.weight = reader.u32();
  return member;
}

/// The raw fields of a Ring. It cannot be constructed as soon as they are read, because it also
/// depends on `ClusterConfig::layers`, which comes later in the input.
struct RingFields {
  uint32_t partition_count = 0;
  uint32_t replicas = 0;
  uint32_t list_length = 0;
  std::vector<NodeId> owners;
};

RingFields read_ring(ByteReader& reader) {
  RingFields ring;
  ring.partition_count = reader.u32();
  ring.replicas = reader.u32();
  ring.list_length = reader.u32();
  const uint64_t owner_count = uint64_t{ring.partition_count} * ring.list_length;
  if (ring.partition_count > size_t{kSlotCount} * kLayersMax ||
      owner_count > reader.remaining() / sizeof(NodeId)) {
    reader.fail();
    return {};
  }
  ring.owners.resize(owner_count);
  for (NodeId& owner : ring.owners) {
    owner = reader.u64();
  }
  return ring;
}

Ring make_ring(ByteReader& reader, RingFields fields, size_t layers) {
  if (fields.partition_count == 0 && fields.replicas == 0 && fields.list_length == 0) {
    return {};
  }
  std::optional<Ring> ring = Ring::make(fields.partition_count, fields.replicas, fields.list_length,
                                        std::move(fields.owners), static_cast<uint32_t>(layers));
  if (!ring.has_value()) {
    reader.fail();
    return {};
  }
  return *std::move(ring);
}

std::vector<membership::Move> read_moves(ByteReader& reader) {
  constexpr size_t kMoveBytesMin = 2 + 1 + 1;
  std::vector<membership::Move> moves(reader.count(kMoveBytesMin, size_t{kSlotCount} * kLayersMax));
  for (membership::Move& move : moves) {
    move.partition = reader.u16();
    move.phase = static_cast<membership::MovePhase>(reader.u8());
    const uint8_t owner_count = reader.u8();
    for (uint8_t i = 0; i < owner_count && reader.ok(); ++i) {
      move.new_replicas.push_back(reader.u64());
    }
  }
  return moves;
}

std::vector<uint64_t> read_epochs(ByteReader& reader, size_t partition_count) {
  std::vector<uint64_t> epochs;
  for (uint64_t run = reader.varint(); reader.ok() && run != 0; run = reader.varint()) {
    const uint64_t epoch = reader.u64();
    const bool joins_last = !epochs.empty() && epochs.back() == epoch;
    if (run > partition_count - epochs.size() || joins_last) {
      reader.fail();
      return {};
    }
    epochs.insert(epochs.end(), run, epoch);
  }
  return epochs;
}

std::vector<membership::StagedChange> read_staged(ByteReader& reader) {
  std::vector<membership::StagedChange> staged(
      reader.count(1 + 8 + kMemberBytesMin, membership::kStagedMax));
  for (membership::StagedChange& change : staged) {
    const uint8_t kind = reader.u8();
    if (kind < static_cast<uint8_t>(membership::ChangeKind::kJoin) ||
        kind > static_cast<uint8_t>(membership::ChangeKind::kMatchReplicas)) {
      reader.fail();
      return {};
    }
    change.kind = static_cast<membership::ChangeKind>(kind);
    change.node = reader.u64();
    change.joining = read_member(reader);
  }
  return staged;
}

std::vector<membership::Ancestor> read_ancestors(ByteReader& reader) {
  std::vector<membership::Ancestor> ancestors(reader.count(4 + 8, membership::kAncestorsMax));
  for (membership::Ancestor& ancestor : ancestors) {
    ancestor.generation = reader.u32();
    ancestor.epoch = reader.u64();
  }
  return ancestors;
}

Keyspaces read_keyspaces(ByteReader& reader) {
  constexpr size_t kKeyspaceBytesMin = 2 + 3 + 2 + 8;
  Keyspaces keyspaces(reader.count(kKeyspaceBytesMin, kKeyspacesMax));
  for (Keyspace& keyspace : keyspaces) {
    keyspace.pattern = read_text(reader);
    keyspace.replicas = reader.u8();
    keyspace.read = reader.u8();
    keyspace.write = reader.u8();
    const uint8_t flags = reader.u8();
    keyspace.has_registers = (flags & kHasRegisters) != 0;
    if ((flags & kIsTogether) != 0) {
      keyspace.together = reader.u8();
    }
    if ((flags & (kIsSloppy | kIsNotSloppy)) != 0) {
      keyspace.sloppy = (flags & kIsSloppy) != 0;
    }
    if (flags > (kHasRegisters | kIsTogether | kIsNotSloppy)) {
      reader.fail();
    }
    keyspace.resolver = read_text(reader);
    keyspace.ttl_ms = reader.u64();
  }
  return keyspaces;
}

std::vector<membership::Layer> read_layers(ByteReader& reader) {
  std::vector<membership::Layer> layers(reader.count(3, kLayersMax - 1));
  for (membership::Layer& layer : layers) {
    layer.pattern = read_text(reader);
    layer.max_replicas = reader.u8();
    layer.reducing_to = reader.u8();
  }
  return layers;
}

std::vector<membership::CommittedUser> read_users(ByteReader& reader) {
  std::vector<membership::CommittedUser> users(reader.count(2, membership::kUsersMax));
  for (membership::CommittedUser& user : users) {
    user.name = read_text(reader);
    user.rules = reader.sized();
  }
  return users;
}

membership::TagKey read_tag_key(ByteReader& reader) {
  membership::TagKey key;
  key.id = reader.u8();
  const std::string_view secret = reader.raw(key.secret.size());
  if (reader.ok()) {
    std::memcpy(key.secret.data(), secret.data(), secret.size());
  }
  return key;
}

void read_databases(ByteReader& reader, membership::ClusterConfig* cluster) {
  cluster->databases.resize(reader.count(1 + 8, kDatabases));
  for (membership::Database& database : cluster->databases) {
    database.number = reader.u8();
    database.flush_stamp = reader.u64();
  }
  membership::KeyMigration& key_migration = cluster->key_migration;
  key_migration.phase = static_cast<membership::KeyMigration::Phase>(reader.u8());
  if (key_migration.phase > membership::KeyMigration::Phase::kMigrating) {
    reader.fail();
  }
  key_migration.since_epoch = reader.u64();
  key_migration.driver = reader.u64();
  key_migration.other = read_keyspaces(reader);
}

void read_settings(ByteReader& reader, membership::ClusterConfig* cluster) {
  cluster->settings.resize(reader.count(2, membership::kSettingsMax));
  for (membership::CommittedSetting& setting : cluster->settings) {
    setting.name = read_text(reader);
    setting.value = read_text(reader);
  }
  for (Keyspaces* keyspaces : {&cluster->keyspaces, &cluster->key_migration.other}) {
    for (Keyspace& keyspace : *keyspaces) {
      if (reader.boolean()) {
        keyspace.evict = reader.boolean();
      }
    }
  }
}

void read_log_groups(ByteReader& reader, membership::LogGroups* groups) {
  constexpr size_t kEntryBytesMin = 6;
  groups->per_replica_set = reader.u32();
  groups->lanes = reader.u32();
  groups->epoch = reader.u64();
  groups->entries.resize(reader.count(kEntryBytesMin, UINT16_MAX + 1));
  for (membership::LogGroups::Entry& entry : groups->entries) {
    entry.group = reader.u16();
    entry.since = reader.varint();
    entry.adopted = reader.varint();
    entry.observed_sets = reader.varint();
    entry.sources.resize(reader.count(sizeof(uint16_t), groups->entries.size()));
    for (uint16_t& source : entry.sources) {
      source = reader.u16();
    }
  }
}

void read_colocations(ByteReader& reader, membership::ClusterConfig* cluster) {
  if (reader.remaining() == 0) {
    return;
  }
  cluster->key_migrations = reader.u32();
  for (Colocations* rules : {&cluster->colocations, &cluster->other_colocations}) {
    rules->resize(reader.count(1 + sizeof(SlotIndex), kColocationsMax));
    for (Colocation& rule : *rules) {
      rule.pattern = read_text(reader);
      rule.slot = reader.u16();
    }
  }
  if (!has_colocation_fields(*cluster)) {
    reader.fail();  // A configuration has only one encoding.
  }
}

void read_fields(ByteReader& reader, membership::ClusterConfig* cluster) {
  cluster->cluster_id = reader.u64();
  cluster->generation = reader.u32();
  cluster->epoch = reader.u64();
  cluster->replicas = reader.u32();
  cluster->flush_stamp = reader.u64();
  const size_t member_count = reader.count(kMemberBytesMin, kClusterMembersMax);
  for (size_t i = 0; i < member_count && reader.ok(); ++i) {
    cluster->members.push_back(read_member(reader));
  }
  const size_t key_count = reader.count(
      sizeof(membership::TagKey::id) + sizeof(membership::TagKey::secret), kClusterTagKeysMax);
  for (size_t i = 0; i < key_count && reader.ok(); ++i) {
    cluster->tag_keys.push_back(read_tag_key(reader));
  }
  RingFields ring = read_ring(reader);
  for (membership::Member& member : cluster->members) {
    const uint8_t flags = reader.u8();
    member.is_leaving = (flags & kMemberIsLeaving) != 0;
    member.is_replacement = (flags & kMemberIsReplacement) != 0;
    member.has_lost_peer = (flags & kMemberHasLostPeer) != 0;
    if (flags > (kMemberIsLeaving | kMemberIsReplacement | kMemberHasLostPeer)) {
      reader.fail();
    }
  }
  cluster->moves = read_moves(reader);
  cluster->epochs = read_epochs(reader, ring.partition_count);
  cluster->staged = read_staged(reader);
  cluster->ancestors = read_ancestors(reader);
  cluster->keyspaces = read_keyspaces(reader);
  cluster->users = read_users(reader);
  cluster->layers = read_layers(reader);
  read_databases(reader, cluster);
  visit_site_fields(*cluster, SiteFieldReader{reader});
  cluster->ring = make_ring(reader, std::move(ring), 1 + cluster->layers.size());
}

}  // namespace

void encode_cluster(const membership::ClusterConfig& cluster, std::string* out) {
  out->assign(kNodeFileMagic);
  ByteWriter writer(out);
  writer.u16(kNodeFileVersion);
  writer.u64(cluster.cluster_id);
  writer.u32(cluster.generation);
  writer.u64(cluster.epoch);
  writer.u32(cluster.replicas);
  writer.u64(cluster.flush_stamp);
  writer.varint(cluster.members.size());
  for (const membership::Member& member : cluster.members) {
    write_member(writer, member);
  }
  writer.varint(cluster.tag_keys.size());
  for (const membership::TagKey& key : cluster.tag_keys) {
    write_tag_key(writer, key);
  }
  write_ring(writer, cluster.ring);
  for (const membership::Member& member : cluster.members) {
    writer.u8((member.is_leaving ? kMemberIsLeaving : 0) |
              (member.is_replacement ? kMemberIsReplacement : 0) |
              (member.has_lost_peer ? kMemberHasLostPeer : 0));
  }
  write_moves(writer, cluster.moves);
  write_epochs(writer, cluster.epochs);
  write_staged(writer, cluster.staged);
  write_ancestors(writer, cluster.ancestors);
  write_keyspaces(writer, cluster.keyspaces);
  write_users(writer, cluster.users);
  write_layers(writer, cluster.layers);
  write_databases(writer, cluster);
  visit_site_fields(cluster, SiteFieldWriter{writer});
  write_settings(writer, cluster);
  writer.u64(cluster.barrier);
  write_log_groups(writer, cluster.log_groups);
  write_colocations(writer, cluster);
  writer.u64(hash64(*out));
}

ClusterBytes decode_cluster(std::string_view bytes, membership::ClusterConfig* cluster) {
  if (!bytes.starts_with(kNodeFileMagic)) {
    return ClusterBytes::kForeign;
  }
  if (!strip_checksum(&bytes) || bytes.size() < kNodeFileMagic.size()) {
    return ClusterBytes::kDamaged;
  }
  ByteReader reader(bytes.substr(kNodeFileMagic.size()));
  const uint16_t version = reader.u16();
  if (version > kNodeFileVersion) {
    return ClusterBytes::kVersionNewer;
  }
  if (version < kClusterFormatWithoutSettings) {
    return ClusterBytes::kVersionOlder;
  }
  *cluster = membership::ClusterConfig{};
  read_fields(reader, cluster);
  if (version != kClusterFormatWithoutSettings) {
    read_settings(reader, cluster);
    cluster->barrier = reader.remaining() != 0 ? reader.u64() : 0;
  }
  if (version == kNodeFileVersion) {
    read_log_groups(reader, &cluster->log_groups);
    read_colocations(reader, cluster);
  }
  if (!reader.complete()) {
    return ClusterBytes::kDamaged;
  }
  return convert_cluster(cluster) ? ClusterBytes::kValid : ClusterBytes::kVersionOlder;
}

}  // namespace kindred::record
