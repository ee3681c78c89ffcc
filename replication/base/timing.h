// The times that several modules share. Other constants that express the same thing are derived
// from these. They apply to a LAN, so a wait for a distant node adds the round trip.
#pragma once

#include <cstdint>

namespace kindred::timing {

/// The interval between a shard's ticks while it has work, and thus the resolution of its timers.
inline constexpr uint64_t kTickUs = 5'000;
/// The interval between ticks while a shard only waits for work that is due later.
inline constexpr uint64_t kSlowTickUs = 1'000'000;
/// The interval at which members probe each other and repeat their announcements.
inline constexpr uint64_t kGossipIntervalUs = 500'000;

/// The silence after which a shard stops waiting for a peer. Heartbeats and the steps of an
/// election are fractions of it, so it determines how long a failover takes.
inline constexpr uint64_t kPeerTimeoutUs = 100'000;
/// The time that a follower gets to take over from its leader.
inline constexpr uint64_t kHandoverUs = 500'000;

/// The intervals at which an unanswered message is repeated: if a client waits for it, if the nodes
/// need it to agree on something, and if only background work does.
inline constexpr uint64_t kUrgentResendUs = 50'000;
inline constexpr uint64_t kAgreementResendUs = 100'000;
inline constexpr uint64_t kBackgroundResendUs = 200'000;

/// Copying or comparing data with a peer fails after this long without progress.
inline constexpr uint64_t kSyncTimeoutUs = 5'000'000;
/// The pause before a failed anti-entropy exchange is repeated.
inline constexpr uint64_t kSyncRetryUs = 500'000;

/// The interval at which a node reports that it is busy or is working on a large record.
inline constexpr uint64_t kProgressIntervalUs = 50'000;
/// Such reports prolong one wait by at most this much, because the work may be for another request
/// and the awaited message may have been lost. No single record should take longer.
inline constexpr uint64_t kExtensionUsMax = 60'000'000;

/// A replica acts on an expiry after this delay, so that a PERSIST can still arrive.
inline constexpr uint64_t kExpiryGraceMs = 100;

}  // namespace kindred::timing
