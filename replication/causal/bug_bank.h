#pragma once

/// Deliberate bugs, compiled in on demand (KINDRED_BUG_BANK) and switched on one at a time by the
/// simulator, which must catch each. In a normal build KINDRED_BUG(name) is the constant false.
/// The list is data: name, what it breaks.
#define KINDRED_BUGS(X)                                                                            \
  X(merge_without_floor, "merge keeps registers under the floor")                                  \
  X(vector_only_put_context, "DPUT returns its own dot as a vector entry")                         \
  X(put_context_not_stored, "a write does not add its context's dots to the state")                \
  X(actor_reused_after_restart, "a copy keeps its actor over an unclean stop")                     \
  X(bare_write_shipped, "replicas get the new version under the vector, without its siblings")     \
  X(ack_before_store, "a replica acknowledges before its write is durable")                        \
  X(filling_copy_reads, "a filling copy answers reads")                                            \
  X(filling_copy_acks, "a filling copy counts for W")                                              \
  X(filling_copy_coordinates, "a filling copy coordinates")                                        \
  X(fill_from_one, "a filling copy is whole after merging from one other primary")                 \
  X(fill_trusts_unstored, "a fill takes what a write is still to store for stored")                \
  X(filling_source_vouches, "a copy is whole by sources that are filling themselves")              \
  X(coordinated_twice, "a passed-on write is coordinated at both nodes")                           \
  X(reads_show_later_writes, "a read shows what its client wrote behind it")                       \
  X(restamp_passes_followers, "a write that is stamped again passes later ones of its node")       \
  X(kinds_overlap, "a pipeline's reads and writes of one key are under way at once")               \
  X(follower_goes_its_own_way,                                                                     \
    "a pipeline's next write of a key leaves later, or for another node")                          \
  X(overtaken_write_runs, "a refused write runs though the next of its pipeline has")              \
  X(restamp_passes_answered, "a write is stamped again above a later one that has succeeded")      \
  X(no_restamp, "an acknowledgement with a higher dot is ignored")                                 \
  X(restamp_counts_old_acks, "acks of the first round count for the re-stamped write")             \
  X(counted_in_a_cut, "fallbacks stand in for the owners of a counter")                            \
  X(locked_in_a_cut, "fallbacks stand in for the owners of a lock")                                \
  X(lock_free_by_own_clock, "SET NX takes a key for gone as soon as its own clock says so")        \
  X(collection_deleted_by_stamp, "DEL of a hash takes elements that it did not see")               \
  X(ended_elements_return, "elements of a hash that has expired show once it is written again")    \
  X(end_outlives_elements, "a hash that was emptied keeps its expiry")                             \
  X(list_popped_in_a_cut, "both sides of a cut take elements off a list")                          \
  X(list_ordered_by_node, "elements of a list stand by the nodes that took them, not by time")     \
  X(newest_hyperloglog_counts, "of what two sides added to a HyperLogLog the newest counts")       \
  X(flush_takes_all_databases, "FLUSHDB empties the other databases too")                          \
  X(old_place_lives_on, "what a key left at its old place is not dead")                            \
  X(deleted_key_expires_too, "a key that was deleted at its end is told as expired too")           \
  X(one_copy_tells_an_expiry, "a copy that missed a PERSIST has the key told as expired")          \
  X(closing_not_awaited, "keys are carried while requests are under way at their old places")      \
  X(key_not_carried_first, "a request goes to a new place that its key has not reached")           \
  X(carried_from_one_copy, "a key is carried as one of its copies has it")                         \
  X(actor_kept_for_carried_keys, "a write covers a carried version that it has not seen")          \
  X(walk_forgets_the_old_quorum, "a key that was written with a smaller W is not carried")         \
  X(slow_expiry_search_untold, "caches keep keys that died before the search found them")          \
  X(change_without_its_basis, "a copy takes a change for all that its writer did before")          \
  X(write_quorum_one_short, "a write answers one acknowledgement early")                           \
  X(read_quorum_one_short, "a read answers one reply early")                                       \
  X(digest_ignores_siblings, "a digest mismatch is taken for a match")                             \
  X(set_covers_nothing, "SET leaves the siblings of its coordinator's copy")                       \
  X(duplicate_ack_counts, "two acknowledgements of one replica count twice")                       \
  X(stamp_not_above_state, "a stamp follows the wall clock even below what the state holds")       \
  X(actor_survives_late_failure, "a local store that fails after its request ended is ignored")    \
  X(step_not_checked, "a replica takes requests made under other owners than it goes by")          \
  X(arriving_copy_serves, "a copy that arrives is taken for whole before it merged anything")      \
  X(write_quorum_of_old_only, "while a partition moves, W of the old owners are enough")           \
  X(old_owners_read_on, "a move ends while R of the old owners may not know of it yet")            \
  X(old_copy_erased_early, "a copy that departs is erased before its owners hold what it held")    \
  X(actor_kept_on_regain, "a copy that comes back to a node keeps the actor that it had")          \
  X(hint_acked_before_store, "a fallback acknowledges a hint before it is durable")                \
  X(hint_in_the_partition, "a hint is stored as if it were the fallback's own copy")               \
  X(hint_dropped_unstored, "a hint goes when it was sent, not when its target stored it")          \
  X(fallback_actor_kept, "a fallback's actor outlives its hint")                                   \
  X(own_hint_counts, "the coordinator's own hint counts for W")                                    \
  X(late_own_hint_counts, "a fallback's own hint counts beside its target that acked first")       \
  X(late_load_answers, "a load that fails after its request was answered answers it again")        \
  X(late_reads_dropped, "a read that moved on ignores what the node before it answers")            \
  X(hints_left_behind, "a member goes while it still holds hints")                                 \
  X(leaver_takes_hints, "a member that leaves takes hints in, after it said that it holds none")   \
  X(empty_fallback_counts, "a fallback without a hint counts for R without a primary")             \
  X(tree_not_folded, "a node of a tree is one leaf under it, not all")                             \
  X(tree_not_updated_by_exchange, "what an exchange stores does not show in the tree")             \
  X(wrong_tree_is_kept, "a tree that differs where no key does is not looked into")                \
  X(exchange_sends_nothing, "an exchange only takes what the peer has, and sends nothing")         \
  X(resolver_ignored, "siblings are told as the newest of them, whatever the keyspace says")       \
  X(covering_set_without_read, "a SET that is no register write reads nothing first")              \
  X(keyspace_write_quorum_forgotten, "a fill reckons with the configured W alone")                 \
  X(full_disk_acks, "a node whose engine refuses writes acknowledges them all the same")           \
  X(quarantine_keeps_the_copy, "a copy of which a record was damaged stays whole")                 \
  X(lost_record_keeps_the_actor, "a copy that lost a record stamps on under its actor")            \
  X(silent_peer_loses_writes, "a write that a silent peer has goes to the next one too")           \
  X(minority_decides, "half of the voters are taken for a majority")                               \
  X(accepted_left_open, "what was accepted waits for the next change if its proposer is gone")     \
  X(accepted_document_ignored, "a proposer ignores what voters have accepted before")              \
  X(promise_not_synced, "a voter answers before its vote is stored")                               \
  X(accusation_not_refuted, "a member that hears that it is suspected says nothing")               \
  X(incarnation_unbounded, "any jump of an incarnation is believed")                               \
  X(gossip_not_exchanged, "members never compare what they know of each other")                    \
  X(own_pause_blamed, "a node that stood still blames others for the silence")                     \
  X(old_round_merges, "a state from before a reap round is merged after it")                       \
  X(write_after_the_save, "a node that has saved its trees stores writes")                         \
  X(save_mark_kept, "a start believes trees that were saved before an earlier one")                \
  X(reap_without_hints_report, "a round is agreed while members have hints, and take more in")     \
  X(reap_changed_copy, "a copy drops what was agreed on though it has changed since")              \
  X(reap_without_one_owner, "a round is agreed without the vote of the last owner")                \
  X(reap_ignores_digests, "an owner votes for a tombstone that its copy does not hold")            \
  X(stamped_below_a_round, "a write after a round is stamped below what it reaped")                \
  X(hints_begin_below_a_vote, "a fallback labels hints by agreed rounds, not by votes")            \
  X(newer_hint_dropped, "a hint is void though all of it is newer than the round")                 \
  X(quarantine_not_stored, "a crash behind a quarantine leaves the copy whole")                    \
  X(emptying_not_stored, "a crash while a copy is emptied leaves it whole")                        \
  X(quarantine_keeps_its_vote, "a copy that lost a tombstone vouches for its vote")                \
  X(page_read_behind_a_commit, "a page is labelled by when it was asked for")                      \
  X(behind_copy_loses_new_writes, "a copy behind is emptied of newer writes too")                  \
  X(any_round_believed, "a round far ahead of the cluster clock is gone by")                       \
  X(newcomer_is_down, "a node that was just taken in counts as down until it has answered")        \
  X(arriving_copy_falls_behind, "a round that a copy hears of as it arrives makes it filling")     \
  X(unsynced_mark_believed, "a mark that was stored unsynced is believed after a crash")           \
  X(n_falls_at_once, "an n that falls is reckoned with before all owners have caught up")          \
  X(layer_split_without_a_step, "keys get partitions of their own, and requests go on as before")  \
  X(split_copy_is_whole, "a copy split off a filling one is taken for whole")                      \
  X(layer_counted_with_the_first, "a layer's key shows in the tree of the keys around it")         \
  X(clock_follows_a_step, "setting a machine's clock moves its node's cluster clock")              \
  X(replaced_set_needs_no_quorum, "a SET without a quorum succeeds as a later one has ended")      \
  X(large_replaced_unseen, "a DEL takes all of a large collection, also what it did not see")      \
  X(difference_keeps_removed, "a catch-up keeps elements that the other copy has removed")         \
  X(difference_drops_unseen, "a catch-up drops elements that the other copy has not met")          \
  X(difference_of_two_moments, "the pages of a catch-up are of different snapshots")               \
  X(catch_up_hides_writes, "a catch-up replaces what its copy took in meanwhile")                  \
  X(catch_up_joined_late, "a request goes by a catch-up that began before it")                     \
  X(catch_up_outlives_flush, "a catch-up brings back what was flushed meanwhile")                  \
  X(outline_hides_elements, "a scan takes elements that an outline lacks for removed")             \
  X(removal_by_stamp, "HDEL and SREM take versions that they did not see")                         \
  X(set_spares_elements, "a SET leaves older elements that it did not see")                        \
  X(one_copy_ends_elements, "one copy's end becomes a floor, though it may have missed a PERSIST") \
  X(end_takes_later_elements, "elements that are written after an end die of it")                  \
  X(end_below_its_stamp, "elements of a fast clock outlive the end of their key")                  \
  X(higher_type_shows, "of two types in one key the wrong one shows")                              \
  X(elements_refused_in_a_cut, "HSET, SADD, HDEL and SREM need W owners")                          \
  X(hinted_change_covers_all, "a change goes to a fallback under its key's full context")          \
  X(woken_clients_race, "of clients that are woken at once the quickest is served first")          \
  X(behind_copy_kept, "a copy that comes back from before a reap round is not emptied")            \
  X(refused_tombstone_vouched_for, "a copy that lost a tombstone still says that it is clean")     \
  X(older_term_accepted, "a replica accepts entries of a term before the one it promised")         \
  X(promise_not_stored, "a replica votes without storing its promise")                             \
  X(entry_acked_before_store, "a replica acknowledges an entry before it is durable")              \
  X(latest_log_ignored, "a new leader keeps its own log instead of the latest")                    \
  X(leader_survives_restart, "a restarted leader continues its term")                              \
  X(leader_skips_quorum_read, "a new leader does not merge keys from a majority")                  \
  X(applied_before_commit, "effects enter the store before the commit")                            \
  X(read_only_unconfirmed, "a batch without writes is answered without a majority")                \
  X(request_ids_ignored, "a retried request is executed again")                                    \
  X(forgotten_request_repeated, "a retry below the history horizon is executed")                   \
  X(unsure_reads_not_carried, "an entry omits a value that only the leader holds")                 \
  X(set_acks_of_any_term, "a SET counts acknowledgements of different terms")                      \
  X(set_without_leader, "a SET is acknowledged without the leader")                                \
  X(set_below_pending, "an acknowledgement ignores the dots of unapplied entries")                 \
  X(set_acked_by_new_leader, "a leader vouches for a SET before its first commit")                 \
  X(overtaken_set_restamped, "the coordinator writes an overtaken SET again")                      \
  X(observed_set_repeated, "the leader repeats a SET that an entry has read")                      \
  X(get_ignores_pending, "a read does not wait for an undecided entry")                            \
  X(truncated_before_applied, "an entry is dropped before a majority has applied it")              \
  X(recovering_replica_votes, "a replica that lost data counts towards a majority")                \
  X(bootstrap_ignores_log, "a bootstrap ends before the log has caught up")                        \
  X(commit_without_new_replicas, "a moving partition commits on its old replicas alone")           \
  X(set_during_script_acked, "a SET is accepted while a procedure uses its key")                   \
  X(stale_working_key, "the leader misses a plain write to a key that it has loaded")              \
  X(logged_key_reaped, "a key is reaped while a log entry for it remains")                         \
  X(predecessor_ignored, "the leader executes a request before its predecessor arrives")           \
  X(doubtful_request_falls_back, "a request falls back after it may have been executed")           \
  X(expired_read_skips_leader, "a key that just expired is read without the leader")               \
  X(write_ignores_lock, "a single write does not wait for a prepared key")                         \
  X(holder_not_wounded, "an older transaction waits for a younger one")                            \
  X(lost_locks_ignored, "a participant prepares although it has lost its locks")                   \
  X(reader_not_prepared, "a participant that only read is not asked to vote")                      \
  X(vote_before_commit, "a participant votes before its prepare record is committed")              \
  X(prepared_locks_not_restored, "a new leader does not lock prepared keys")                       \
  X(prepared_aborted_alone, "a prepared participant aborts after a timeout")                       \
  X(commit_before_decision, "participants commit before the decision is durable")                  \
  X(abort_unconfirmed, "a deposed coordinator reports a transaction as aborted")                   \
  X(prepare_truncated, "an unresolved prepare record is truncated")                                \
  X(decision_forgotten_early, "a decision is dropped before all participants commit")              \
  X(unlocked_before_applied, "a participant unlocks a key before applying its effect")             \
  X(get_ignores_prepared, "a replica answers a read of a prepared key at once")                    \
  X(leader_shares_actor, "log entries use the actor of the leader's plain writes")

#ifdef KINDRED_BUG_BANK
#include <cstdlib>
#include <string_view>

namespace kindred::bug_bank {
enum class Bug {
  none,
#define KINDRED_BUG_ENUM(name, text) name,
  KINDRED_BUGS(KINDRED_BUG_ENUM)
#undef KINDRED_BUG_ENUM
};
/// Of the environment variable KINDRED_BUG, with which tests show that they notice a bug.
inline Bug named_by_environment() {
  const char* named = std::getenv("KINDRED_BUG");
  const std::string_view wanted = named == nullptr ? "" : named;
#define KINDRED_BUG_NAMED(name, text) \
  if (wanted == #name) {              \
    return Bug::name;                 \
  }
  KINDRED_BUGS(KINDRED_BUG_NAMED)
#undef KINDRED_BUG_NAMED
  return Bug::none;
}
inline Bug active = named_by_environment();  // set by the simulator before a run; one thread
}  // namespace kindred::bug_bank
#define KINDRED_BUG(name) (::kindred::bug_bank::active == ::kindred::bug_bank::Bug::name)
#else
#define KINDRED_BUG(name) false
#endif
