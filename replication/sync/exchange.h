#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string_view>

#include "replication/entropy/descent.h"
#include "replication/ports/key_cursor.h"
#include "replication/ports/key_holder.h"
#include "replication/replica/key_sync.h"
#include "replication/sync/transfer.h"

namespace kindred::sync {

/// Compares the Merkle trees of two replicas, then the key digests in the ranges that differ, and
/// merges the differing keys in both directions. If it succeeds, both replicas hold everything that
/// either held when it was compared. See docs/design/repair.md.
///
/// For Reason::kHandoff it only sends keys, and the peer may be bootstrapping. It then compares all
/// keys after `from`, because a wrong tree must not cause data to be erased.
class Exchange final : public Transfer {
 public:
  Exchange(PartitionSync& owner, Reason reason, uint16_t partition, NodeId peer,
           KeyCursor from = {});

  /// For a handoff, returns the position up to which the peer has all local keys.
  const KeyCursor& position() const { return page_start_; }

 private:
  struct PeerKey {
    KeyHolder key;
    Digest digest = 0;
  };

  bool is_handoff() const { return reason_ == Reason::kHandoff; }
  const entropy::MerkleTree& tree() const { return core_.replicas.at(partition_).tree.tree(); }
  bool may_continue() const override;
  void advance() override;
  void on_merge_failed() override;
  bool next_span();
  bool ask_more();
  void ask_tree(const entropy::TreeNodesQuery& query);
  void ask_digests();
  void on_digests(const FetchRangeReply& reply);
  void read_local_keys();
  void compare(const core::VisitedKey& key, const Rounds& rounds);
  void want_missing_keys(const KeyRef* next_local);
  size_t fetches_max() const;
  void fetch(const KeyHolder& key);
  void reconcile(const KeyRef& key, const core::LocalKeyState& held, const State& incoming);
  void push(const KeyRef& key, std::string_view record, const Rounds& rounds, bool counts);
  void catch_up(const KeyRef& key);

  const Stamp flush_stamp_;
  entropy::MerkleDescent descent_;
  std::optional<entropy::KeySpan> span_;  // The key range being compared, page by page.
  KeyCursor page_start_;
  /// The last key of the peer's current page of digests, unless that page ends the span.
  std::optional<KeyHolder> page_end_;
  bool has_page_ = false;
  bool has_skipped_keys_ = false;  // Whether the local disk had no room for some keys.
  bool is_compared_ = false;       // Whether all local keys in the page's range have been read.
  std::deque<PeerKey> page_;       // The entries of the page that have yet to be compared.
  std::deque<KeyHolder> wanted_;   // The keys that have yet to be fetched.
  size_t largest_record_ = 0;      // The size of the largest record fetched so far.
};

/// Answers a peer's request for nodes of a Merkle tree. A replica answers only if it is fully
/// bootstrapped and has the same cluster configuration and last flush as the requester.
void answer_tree_fetch(PartitionSync& owner, NodeId from, const TreeFetch& message);

}  // namespace kindred::sync
