#pragma once

#include <span>

#include "replication/ring/claim.h"
#include "replication/ring/share.h"

namespace kindred::ring_test {

/// Returns true if no ring within the same bounds transfers fewer replicas from `previous` than
/// `ring` does. The check looks for a cycle of exchanges that saves a transfer, independently of
/// the claim algorithm. `shares[i]` bounds the replica count of `members[i]`. All weights must be
/// positive.
bool moves_fewest(const Ring& previous, const Ring& ring, std::span<const ClaimMember> members,
                  std::span<const ShareRange> shares);

}  // namespace kindred::ring_test
