#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

#include "tests/sim/world/cluster.h"

namespace kindred::sim {

/// A simulated client. It sends one request at a time to a random node, and keeps recent contexts
/// for later writes.
class Client {
 public:
  Client(SimCluster& cluster, uint32_t number);
  void count(Probes& probes) const;

 private:
  /// A context, with the writes that are really in its causal past and the versions that the client
  /// was shown.
  struct SavedContext {
    std::string text;
    ClientContext covered;  // The decoded form of `text`.
    SeenWrites seen_writes;
    SeenWrites shown;
  };

  void think();
  bool may_begin();
  void act();
  void read(uint32_t key, bool is_get);
  void write_versions(uint32_t key);
  void write(uint32_t key, OpKind kind, calls::Change modification);
  /// A write that is waiting for its reply.
  struct SentWrite {
    uint32_t write = 0;
    SavedContext given;
    QuorumSpec quorum;
    bool is_forged = false;
    uint64_t at_us = 0;
    uint32_t timeout_ms = 0;
  };
  void ask(Request request, Write write, const SavedContext& given);
  void took(const SentWrite& asked, Reply&& reply);
  void read_in_script(uint32_t key);
  void take_read(const ReadCheck& check, Number node, const Reply& reply);
  void check_replica_counts(const SentWrite& asked, const Reply& reply);
  void check_served(uint32_t key, const Reply& reply, const QuorumSpec& quorum, uint64_t asked_us,
                    uint32_t timeout_ms);
  QuorumSpec choose_quorum(const Operation& operation);
  std::string forge(uint32_t key, const std::string& text);
  void scan();
  void next_page(uint64_t cursor);
  SavedContext choose_context(uint32_t key);
  void keep(uint32_t key, SavedContext context);
  Number any_node();

  SimCluster& cluster_;
  uint32_t number_;
  Prng prng_;
  bool has_begun_ = false;
  uint64_t requests_ = 0;
  uint64_t refused_ = 0;
  uint64_t unknown_ = 0;
  uint64_t acked_ = 0;
  uint64_t reads_ = 0;
  uint64_t values_ = 0;
  uint64_t turn_ = 0;
  uint64_t scans_ = 0;
  uint64_t scans_completed_ = 0;
  ScanCheck scan_;
  uint32_t scan_site_ = 0;
  std::vector<std::deque<SavedContext>> contexts_;
};

}  // namespace kindred::sim
