#pragma once

#include <map>
#include <vector>

#include "replication/catalog/catalog.h"
#include "replication/ring/ring.h"

namespace kindred::catalog {

/// Returns a hash that is equal on two nodes if neither has anything to send to the other.
[[nodiscard]] CatalogDigest catalog_digest(const Catalog& catalog, CatalogKind kind);

/// Returns whether the catalog has all the changes in `listed`, or later ones.
[[nodiscard]] bool has_changes(const Catalog& catalog, const CatalogUpdate& listed);

/// The protocol that keeps the nodes' catalogs equal. A change is pushed to the live peers once,
/// and periodic comparisons repair whatever was lost. The methods return the messages to send to
/// `peer`. Not thread-safe.
class CatalogSync {
 public:
  using Messages = std::vector<CatalogMessage>;

  /// Splits an update into messages that are small enough not to monopolise a link.
  [[nodiscard]] Messages push(NodeId peer, const CatalogUpdate& update, uint64_t now_us);
  /// Starts a comparison, after which both nodes have each other's changes.
  [[nodiscard]] static Messages compare(const Catalog& catalog);
  /// Answers a digest or an inventory. Pass a CatalogUpdate to Catalog::merge() instead.
  [[nodiscard]] Messages answer(const Catalog& catalog, NodeId peer, const CatalogMessage& message,
                                uint64_t now_us);
  /// Records that a peer has been down, so that nothing is in transit to it any more.
  void forget_transfers(NodeId peer) { in_transit_until_us_.erase(peer); }

 private:
  Messages answer_inventory(const Catalog& catalog, NodeId peer, const CatalogInventory& theirs,
                            uint64_t now_us);

  /// For each peer, the estimated time at which the large entries sent to it will have arrived.
  std::map<NodeId, uint64_t> in_transit_until_us_;
};

}  // namespace kindred::catalog
