#pragma once

#include <array>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <functional>
#include <map>
#include <random>
#include <string>
#include <utility>

#include "replication/shard/shard.h"

// Measures the cost of repair between two nodes in one process, each of which holds all partitions.
// Their messages are encoded as peer frames, and the bytes are counted.

namespace kindred::bench {

/// The traffic between the two nodes.
struct Traffic {
  uint64_t comparing_bytes = 0;  // trees, and lists of keys with their digests
  uint64_t state_bytes = 0;      // the states of differing keys, and their acknowledgements
  uint64_t messages = 0;
};

class Pair;

/// A node with one shard and a map as its engine. Range reads complete after the current step.
class Side final : public ShardPorts {
 public:
  Side(Pair& pair, NodeId id);

  shard::Shard& shard() { return shard_; }
  std::map<std::string, std::string>& engine() { return engine_; }
  /// Stores a record as if the node had found it at startup.
  void hold(const KeyRef& key, const State& state);

  std::string_view encode(const KeyRef& key, const State& state) override;
  bool decode_stored(const KeyRef& key, std::string_view record, State* state) override;
  LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                    StoreToken token) override;
  // The benchmark stores only strings, which have no pages.
  StoreStatus store_paged(const KeyRef&, const State&, pages::PageWrites, Durability,
                          StoreToken) override {
    std::abort();
  }
  void release_file(const KeyRef&, pages::FileId) override { std::abort(); }
  pages::PageCache& page_cache() override { std::abort(); }
  void run_page_work(std::function<void()>, std::function<void(Now)>) override { std::abort(); }
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail /*mail*/) override { std::abort(); }  // each node has only one shard
  void reply(ClientToken token, Outcome&& outcome) override;
  void reply_scan(ClientToken token, ScanPage&& page) override;
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void request_cluster_config(NodeId holder) override;
  void replicas_changed() override;
  bool resolve(std::string_view, const KeyRef&, std::span<const std::string_view>,
               std::string*) override {
    return false;  // The benchmark uses no conflict resolvers.
  }
  std::unique_ptr<Procedure> make_procedure(const Operation&) override { return nullptr; }
  uint64_t random() override;

 private:
  Pair& pair_;
  const NodeId id_;
  std::map<std::string, std::string> engine_;  // stored key -> record
  std::string record_;
  uint64_t randoms_ = 0;
  shard::Shard shard_;
};

class Pair {
 public:
  static constexpr uint32_t kPartitions = 256;

  /// Creates two nodes that hold the same keys, with 100-byte values.
  explicit Pair(uint64_t keys);
  Pair(const Pair&) = delete;
  Pair& operator=(const Pair&) = delete;

  /// Overwrites this many keys, each on only one of the nodes.
  void make_differ(uint64_t keys);
  /// RING REPAIR of every partition. Returns how many keys were repaired.
  uint64_t repair();
  /// Makes one node list all its keys for the other. This is the baseline without Merkle trees.
  void list_all();

  bool are_equal() { return sides_[0].engine() == sides_[1].engine(); }
  Traffic take_traffic() { return std::exchange(traffic_, Traffic{}); }

 private:
  friend class Side;

  void settle();
  void pass(NodeId from, NodeId to, const Message& message);
  void count(const Message& message, uint64_t bytes);
  void install(Side& side);
  State state(uint64_t actor, const std::string& value);
  std::string name(uint64_t number) const { return "key:" + std::to_string(number); }

  const uint64_t keys_;
  std::mt19937_64 random_{20071014};
  std::deque<std::function<void()>> events_;
  Now now_{1'000'000, 1'700'000'000'000};
  uint64_t written_ms_ = 1'600'000'000'000;
  Traffic traffic_;
  std::map<RepairToken, RepairReport> reports_;
  std::function<void(const FetchRangeReply&)> listed_;  // Set while list_all() runs.
  std::array<Side, 2> sides_;
};

}  // namespace kindred::bench
