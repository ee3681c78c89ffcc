#include "replication/coordinator/read/scanner.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/causal/counter.h"
#include "replication/core/local_reads.h"
#include "replication/core/store/local_key_state.h"
#include "replication/types/collections/elements.h"

namespace kindred::coordinator {

namespace {

constexpr uint32_t kCountMax = 10'000;
constexpr uint32_t kScanPageBytesMax = 4U << 20;
constexpr uint64_t kBelowPosition = (uint64_t{1} << (64 - ScanRequest::kHashBits)) - 1;

uint64_t position_of(const KeyRef& key) {
  return scan_position_of(key.slot, key.hash);
}

uint16_t cursor_slot_of(uint64_t cursor) {
  return static_cast<uint16_t>(cursor >> ScanRequest::kHashBits);
}

uint64_t cursor_hash_of(uint64_t cursor) {
  return cursor << (64 - ScanRequest::kHashBits);
}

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

Scanner::Scanner(core::ShardCore& core)
    : core_(core), table_(core.config.shard_index, core::IdKind::kScan, core.config.id_seed) {}

void Scanner::submit(ClientToken token, const ScanRequest& request, Now now) {
  Scan& scan = table_.make();
  scan.client = token;
  scan.cursor = request.cursor;
  scan.within = request.within;
  scan.includes_dead = request.includes_dead;
  scan.placement = core_.topology.cluster().placement();
  scan.count = std::clamp<uint32_t>(request.count, 1, kCountMax);
  scan.page_bytes = kScanPageBytesMax;
  const uint32_t timeout_ms =
      request.timeout_ms != 0 ? request.timeout_ms : core_.config.request_timeout_ms;
  scan.started_us = now.mono_us;
  scan.deadline_us = now.mono_us + uint64_t{timeout_ms} * 1000 +
                     core_.topology.partitions().layers() * core_.topology.farthest_us();
  scan.partition = static_cast<uint16_t>(
      core_.topology.cluster().ring.partition_of(cursor_slot_of(scan.cursor)));
  scan.first_layer = densest_layer(scan.partition, now);
  scan.partition = core_.topology.partitions().in_layer(scan.partition, scan.first_layer);
  scan.horizon = UINT64_MAX;
  begin(scan, now);
}

/// Returns the layer with the most keys in the partition's hash slots. (A layer is a separate set
/// of partitions for a keyspace with its own replication factor.) A page from that layer covers the
/// narrowest cursor range, so reading it first limits how far the others must be scanned.
uint16_t Scanner::densest_layer(uint16_t partition, Now now) {
  uint16_t densest = 0;
  uint64_t most = 0;
  for (uint32_t layer = 0;
       core_.topology.has_layers() && layer < core_.topology.partitions().layers(); ++layer) {
    core::LocalReplica& replica =
        core_.replicas.at(core_.topology.partitions().in_layer(partition, layer));
    if (const uint64_t keys = replica.count.live(now.cluster_ms); keys > most) {
      most = keys;
      densest = static_cast<uint16_t>(layer);
    }
  }
  return densest;
}

/// Advances to the next partition that covers the same hash slots. (Each key pattern with its own
/// replication factor adds one.) Returns false after the last one. The partition that `first_layer`
/// selects is read first, and then the others in numerical order.
bool Scanner::go_to_next_layer(Scan& scan) const {
  const KeyPartitions& partitions = core_.topology.partitions();
  const uint32_t layer = partitions.layer_of_partition(scan.partition);
  uint32_t next = layer == scan.first_layer ? 0 : layer + 1;
  next += next == scan.first_layer ? 1 : 0;
  if (next >= partitions.layers()) {
    return false;
  }
  scan.partition = partitions.in_layer(scan.partition, next);
  return true;
}

void Scanner::begin(Scan& scan, Now now) {
  scan.epoch = core_.topology.epoch(scan.partition);
  scan.quorum = scan_quorum(core_.topology, scan.partition, scan.within);
  if (core_.topology.replicas_up(scan.partition) < scan.quorum.needed) {
    return fail(scan, /*no_replicas=*/true);
  }
  deadlines_.add(scan.id, scan.deadline_us);
  advance(scan, now);
}

void Scanner::restart(Scan& scan, Now now) {
  table_.renew(scan);
  scan.sources.clear();
  scan.was_refused_by_epoch = false;
  if (const uint64_t placement = core_.topology.cluster().placement();
      std::exchange(scan.placement, placement) != placement) {
    scan.found.clear();
    scan.horizon = UINT64_MAX;
    scan.partition = core_.topology.partitions().in_layer(scan.partition, scan.first_layer);
  }
  begin(scan, now);
}

void Scanner::on_new_cluster(Now now) {
  for (uint64_t id : table_.ids()) {
    Scan* scan = table_.find(id);
    if (scan != nullptr && scan->epoch != core_.topology.epoch(scan->partition)) {
      restart(*scan, now);
    }
  }
}

/// Returns true once the site has its share of the quorum. With sloppy quorums, other sites also
/// replace replicas that have failed.
bool Scanner::may_leave_site(const Scan& scan) const {
  const auto in_site = std::ranges::count_if(scan.sources, [this](const Source& source) {
    return source.status != Source::Status::kFailed && core_.topology.sites().is_local(source.node);
  });
  return in_site >= scan.quorum.in_site ||
         (core_.config.quorum.sloppy != SloppyQuorum::kNo && !scan.was_refused_by_epoch &&
          std::ranges::count(core_.topology.cluster().keyspaces, false, &Keyspace::sloppy) == 0);
}

/// Asks the nearest replica that has not been asked. Returns false if there is none.
bool Scanner::ask_next(Scan& scan) {
  for (NodeId node : core_.topology.group(scan.partition, QuorumScope::kGlobal).live) {
    const bool asked = std::ranges::count(scan.sources, node, &Source::node) != 0;
    const bool is_bootstrapping = node == core_.self && !core_.replicas.serves(scan.partition);
    if (asked || is_bootstrapping ||
        !(core_.topology.sites().is_local(node) || may_leave_site(scan))) {
      continue;
    }
    scan.sources.push_back({.node = node});
    FetchRange range;
    range.id = scan.id;
    range.epoch = scan.epoch;
    range.partition = scan.partition;
    range.from_slot = cursor_slot_of(scan.cursor);
    range.from_hash = cursor_hash_of(scan.cursor);
    if (scan.horizon != UINT64_MAX) {
      range.last_slot = cursor_slot_of(scan.horizon - 1);
      range.last_hash = cursor_hash_of(scan.horizon - 1) | kBelowPosition;
    }
    range.entries_max = scan.count + 1;
    range.bytes_max = scan.page_bytes;
    range.values_wanted = false;
    range.is_local = scan.quorum.is_local;
    if (node != core_.self) {
      core_.ports.send(node, range);
      return true;
    }
    scan.actor = core_.replicas.at(scan.partition).actor;
    if (const auto entries = core_.logs->pending(scan.partition); entries && !range.is_local) {
      core_.logs->wait(entries, [this, range](bool is_decided, Now now) {
        if (!core::may_read_range(core_, range, is_decided)) {
          return on_range_read(range.id, /*ok=*/false, {}, /*done=*/false, now);
        }
        core_.ports.read_range(range, range.id);
      });
    } else {
      core_.ports.read_range(range, scan.id);
    }
    return true;
  }
  return false;
}

void Scanner::on_range_reply(NodeId from, const FetchRangeReply& reply, Now now) {
  if (Scan* scan = table_.find(reply.id); scan != nullptr) {
    take(*scan, from, reply.status, reply.entries, reply.done, now);
  }
}

void Scanner::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                            Now now) {
  if (Scan* scan = table_.find(id); scan != nullptr) {
    // The page may lack keys if the local replica lost data or failed a write during the read.
    const bool counts = ok && core_.replicas.serves(scan->partition) &&
                        scan->actor == core_.replicas.at(scan->partition).actor;
    take(*scan, core_.self, counts ? FetchStatus::kOk : FetchStatus::kFailed, entries, done, now);
  }
}

void Scanner::take(Scan& scan, NodeId from, FetchStatus status, std::span<const RangeEntry> entries,
                   bool done, Now now) {
  auto source = std::ranges::find(scan.sources, from, &Source::node);
  if (source == scan.sources.end() || source->status != Source::Status::kWaiting) {
    return;
  }
  source->status = status == FetchStatus::kOk ? Source::Status::kDone : Source::Status::kFailed;
  if (status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  scan.was_refused_by_epoch =
      scan.was_refused_by_epoch || status == FetchStatus::kStale || status == FetchStatus::kBehind;
  if (status == FetchStatus::kOk) {
    source->done = done;
    source->last_position = entries.empty() ? scan.cursor : position_of(entries.back().key);
    for (const RangeEntry& entry : entries) {
      State state;
      if (!core_.store.decode_received(entry.key, entry.record, &state)) {
        source->status = Source::Status::kFailed;  // The page would otherwise lack a key.
        continue;
      }
      core_.topology.drop_flushed(entry.key, state);
      const uint64_t bytes = std::max<uint64_t>(entry.full_size.bytes, value_bytes(state));
      core::strip_for_scan(entry, &state);
      auto [found, fresh] =
          scan.found.try_emplace({position_of(entry.key), std::string(entry.key.key)}, Found{});
      Found& known = found->second;
      known.state = fresh ? std::move(state) : core::merge_scanned(known.state, state);
      known.bytes = std::max(known.bytes, bytes);
      known.read_quorum = scan.quorum.needed;
    }
  }
  advance(scan, now);
}

/// Completes the page if enough replicas have answered, and otherwise asks more of them.
void Scanner::advance(Scan& scan, Now now) {
  if (scan.sources_with(Source::Status::kDone) >= scan.quorum.needed) {
    return complete(scan, now);
  }
  while (scan.usable_sources() < scan.quorum.needed && ask_next(scan)) {
  }
  if (scan.usable_sources() >= scan.quorum.needed) {
    return;
  }
  if (scan.was_refused_by_epoch) {
    // The scan is retried when this timer fires.
    deadlines_.add(scan.id, now.mono_us + core::kEpochRetryUs);
  } else {
    fail(scan, /*no_replicas=*/false);
  }
}

uint64_t Scanner::end_of_partition(const Scan& scan) const {
  const uint32_t next_slot =
      uint32_t{core_.topology.partitions().slots_of(scan.partition).last} + 1;
  return next_slot == kSlotCount ? 0 : uint64_t{next_slot} << ScanRequest::kHashBits;
}

/// Called when enough replicas have returned a page. Continues with the next partition that covers
/// the same hash slots, or replies to the client. The results are complete only up to the point
/// where the shortest page ends.
void Scanner::complete(Scan& scan, Now now) {
  uint64_t horizon = UINT64_MAX;
  for (const Source& source : scan.sources) {
    if (source.status == Source::Status::kDone && !source.done) {
      horizon = std::min(horizon, source.last_position);
    }
  }
  if (horizon <= scan.cursor && horizon != UINT64_MAX) {
    // More keys share one cursor position than fit in a page. They must be returned together, so
    // retry with a larger page.
    scan.count = std::min<uint32_t>(scan.count * 2 + 16, 1U << 24);
    scan.page_bytes = std::min<uint32_t>(scan.page_bytes * 2, 1U << 30);
    scan.deadline_us += core_.topology.farthest_us();  // The retry costs another round trip.
    deadlines_.add(scan.id, scan.deadline_us);
    scan.sources.clear();
    return advance(scan, now);
  }
  scan.horizon = std::min(scan.horizon, horizon);
  if (go_to_next_layer(scan)) {
    return restart(scan, now);
  }
  send_page(scan, now);
}

void Scanner::send_page(Scan& scan, Now now) {
  KINDRED_ASSERT(scan.sources_with(Source::Status::kDone) >= scan.quorum.needed,
                 "A page is read from enough replicas to overlap every write quorum.");
  const uint64_t horizon = scan.horizon;
  ScanPage page;
  page.ok = true;
  page.needed = scan.quorum.needed;
  page.seen = scan.quorum.needed;
  page.cursor = horizon == UINT64_MAX ? end_of_partition(scan) : horizon;
  page.placement = scan.placement;
  for (const auto& [place, found] : scan.found) {
    using enum ScannedKey::Life;
    if (place.first >= horizon) {
      break;
    }
    if (found.state.has_live_sibling(now.cluster_ms)) {
      const auto collection = types::collection_of(found.state, now.cluster_ms);
      const auto strings = std::ranges::count_if(found.state.siblings, [now](const Sibling& one) {
        return one.type == kTypeString && !one.expired(now.cluster_ms);
      });
      // A collection is one more version, but a counter includes the newest string.
      const auto versions = strings + (collection && !has_string_counter(found.state) ? 1 : 0);
      page.keys.push_back({place.second, collection ? collection->type : kTypeString, kLive,
                           found.bytes, versions > 1, found.read_quorum});
    } else if (scan.includes_dead && !found.state.never_written()) {
      page.keys.push_back({place.second, 0, found.state.has_live_sibling(0) ? kExpired : kDeleted});
    } else {
      ++page.dead_keys;
    }
  }
  const ClientToken client = scan.client;
  table_.free(scan);
  core_.ports.reply_scan(client, std::move(page));
}

void Scanner::fail(Scan& scan, bool no_replicas) {
  ++core_.metrics.quorum_failures;
  ScanPage page;
  page.no_replicas = no_replicas;
  page.needed = scan.quorum.needed;
  page.seen = static_cast<uint8_t>(no_replicas ? core_.topology.replicas_up(scan.partition)
                                               : scan.sources_with(Source::Status::kDone));
  const ClientToken client = scan.client;
  table_.free(scan);
  core_.ports.reply_scan(client, std::move(page));
}

void Scanner::on_peer_down(NodeId peer, Now now) {
  for (uint64_t id : table_.ids()) {
    if (Scan* scan = table_.find(id); scan != nullptr) {
      take(*scan, peer, FetchStatus::kFailed, {}, false, now);
    }
  }
}

void Scanner::tick(Now now) {
  deadlines_.expire(now.mono_us, [this, now](uint64_t id) {
    Scan* scan = table_.find(id);
    if (scan == nullptr) {
      return;
    }
    const uint64_t busy_us = core_.peers.timeout_start_us(scan->partition, scan->started_us);
    const uint64_t extended_us =
        core_.peers.deadline_after(std::max(busy_us > scan->started_us ? busy_us : 0,
                                            core_.peers.page_progress_us(id, scan->started_us)));
    if (now.mono_us >= scan->deadline_us && now.mono_us < extended_us) {
      // Extend the deadline, because a replica is busy or the page may contain a large record.
      scan->deadline_us = extended_us;
      deadlines_.add(id, extended_us);
    } else if (now.mono_us >= scan->deadline_us) {
      fail(*scan, /*no_replicas=*/false);
    } else if (scan->was_refused_by_epoch) {
      restart(*scan, now);
    }
  });
}

}  // namespace kindred::coordinator
