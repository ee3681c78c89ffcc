#pragma once

namespace kindred {

/// What a node knows that one of an earlier version may not.
struct PeerSkills {
  bool looks = true;        // takes Look and LookedWrite
  bool collections = true;  // takes requests on hashes and sets
  bool lists = true;        // and on lists
  bool streams = true;      // and on streams
  bool waits = true;        // takes Await and Wake
  /// Takes requests on HyperLogLogs, and searches for places.
  bool hyperloglogs = true;
  bool changes = true;  // takes changes of large collections (LookedWrite::follows)
  /// Takes Proposal, Votes, Fetch::ended_ms, PassOnStatus::kQueued, transactions on versions.
  bool proposals = true;
  bool ceilings = true;     // takes FetchRangeReply::ceilings
  bool many_keys = true;    // runs transactions of more than TransactionProgram::kFewKeysMax keys
  bool loans = true;        // takes Look::loan
  bool most_keys = true;    // runs transactions of more than TransactionProgram::kManyKeysMax keys
  bool differences = true;  // takes DifferenceFetch, Fetch::unless_large and kRecordLeftOut
  bool offers = true;       // takes LookedWrite::is_offer

  bool has_all() const {
    return looks && collections && lists && streams && waits && hyperloglogs && changes &&
           proposals && ceilings && many_keys && loans && most_keys && differences && offers;
  }
};

}  // namespace kindred
