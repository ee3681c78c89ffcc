#pragma once

#include <cstdlib>
#include <deque>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "replication/ports/large_ports.h"
#include "replication/ports/ports.h"
#include "tests/unit/node/memory_page_ports.h"

namespace kindred::node_test {

/// A fake record codec. A record is the index of a state that this object owns.
class Records {
 public:
  std::string add(const State& state);
  bool read(std::string_view record, State* state) const;

 private:
  std::vector<State> states_;
};

struct Sent {
  NodeId to = 0;
  Message message;            // The ports own the data that the message points to.
  size_t replies_before = 0;  // The number of client replies sent before this message.

  template <typename Kind>
  const Kind* as() const {
    return std::get_if<Kind>(&message);
  }
};

struct Stored {
  KeyRef key;
  std::string record;
  Durability durability = Durability::kMemory;
  StoreToken token = 0;
};

struct Loading {
  KeyRef key;
  StoreToken token = 0;
};

struct RangeRead {
  FetchRange range;
  StoreToken token = 0;
};

/// Records a shard's calls and answers loads and stores as the test configures. It never calls back
/// into the shard.
class RecordingPorts : public MemoryPagePorts, public LargeRecordPorts {
 public:
  std::string_view encode(const KeyRef& key, const State& state) override;
  bool decode_stored(const KeyRef& key, std::string_view record, State* state) override;
  LoadStatus try_load(const KeyRef& key, State* state) override;
  void load(const KeyRef& key, StoreToken token) override;
  StoreStatus store(const KeyRef& key, std::string_view record, Durability durability,
                    StoreToken token) override;
  bool is_storing(const KeyRef&) override { return shows_unstored; }
  void read_range(const FetchRange& range, StoreToken token) override;
  void quarantine(const KeyRef& key) override;
  void send(NodeId to, const Message& message) override;
  void post(StepMail) override { std::abort(); }  // The node has no other shard.
  uint64_t progress_us(MessageId id) const override {
    const auto found = moved.find(id);
    return found != moved.end() ? found->second : 0;
  }
  bool has_space_for(size_t bytes, bool /*is_committed*/) override { return bytes <= room_bytes; }
  bool has_background_threads() const override { return true; }
  void run_in_background(BackgroundComputation&& work) override {
    asides.push_back(std::move(work));
  }
  void run_page_work(std::function<void()> work, std::function<void(Now)> then) override {
    asides.push_back({.compute = [work](const auto&) { work(); }, .then = std::move(then)});
  }
  void reply(ClientToken token, Outcome&& outcome) override;
  void reply_scan(ClientToken token, ScanPage&& page) override;
  void wake(MessageId wait) override { woken.push_back(wait); }
  void reply_repair(RepairToken token, const RepairReport& report) override;
  void request_cluster_config(NodeId holder) override { configs_wanted.push_back(holder); }
  void replicas_changed() override { ++copy_changes; }
  /// Implements only the "join" resolver, which joins the values with '+'.
  bool resolve(std::string_view resolver, const KeyRef& key,
               std::span<const std::string_view> values, std::string* resolved) override;
  std::unique_ptr<Procedure> make_procedure(const Operation&) override { return nullptr; }
  uint64_t random() override { return next_random_++; }

  /// Returns the name that held() and hold() use for a key or hint.
  static std::string name_of(const KeyRef& key);
  State held(std::string_view key) const;
  void hold(std::string_view key, const State& state);
  /// Messages of one kind since the last call for that kind, in order.
  template <typename Kind>
  std::vector<Sent> take() {
    std::vector<Sent> result;
    std::vector<Sent> rest;
    for (Sent& one : sent_) {
      (one.as<Kind>() != nullptr ? result : rest).push_back(std::move(one));
    }
    sent_ = std::move(rest);
    return result;
  }
  size_t unread_messages() const { return sent_.size(); }
  bool replied(ClientToken token) const { return replies_.count(token) == 1; }
  const Outcome& outcome(ClientToken token) const { return replies_.at(token); }
  const ScanPage& page(ClientToken token) const { return pages_.at(token); }
  bool scanned(ClientToken token) const { return pages_.count(token) == 1; }

  LoadStatus load_status = LoadStatus::kLoaded;  // Set to kPending to record loads in `loads`.
  StoreStatus store_status = StoreStatus::kDone;
  bool shows_unstored = false;
  std::set<std::string> damaged;  // keys whose record can't be read until they are quarantined
  std::map<MessageId, uint64_t> moved;  // The time at which each transfer last made progress.
  size_t room_bytes = SIZE_MAX;
  std::vector<BackgroundComputation> asides;
  std::vector<Loading> loads;
  std::vector<Stored> stores;  // without log records
  std::vector<Stored> log_stores;
  std::vector<RangeRead> range_reads;
  std::vector<MessageId> woken;
  std::vector<std::string> quarantined;
  std::map<RepairToken, RepairReport> repairs;
  std::vector<NodeId> configs_wanted;
  int copy_changes = 0;
  Records records;

 private:
  std::string_view keep(std::string_view bytes);
  KeyRef keep(const KeyRef& key);
  Message keep(const Message& message);

  std::map<std::string, std::string, std::less<>> engine_;
  std::deque<std::string> bytes_;
  std::deque<Operation> operations_;
  std::deque<Outcome> outcomes_;
  std::deque<std::vector<RangeEntry>> entries_;
  std::deque<std::vector<uint32_t>> nodes_;
  std::deque<std::vector<uint64_t>> hashes_;
  std::deque<std::vector<ReapItem>> items_;
  std::deque<LeaderMessageBody> leader_bodies_;
  std::vector<Sent> sent_;
  std::map<ClientToken, Outcome> replies_;
  std::map<ClientToken, ScanPage> pages_;
  std::string encoded_;
  uint64_t next_random_ = 1001;
};

}  // namespace kindred::node_test
