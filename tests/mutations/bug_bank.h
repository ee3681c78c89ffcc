#pragma once

#include <cstdlib>
#include <string_view>

/// The planted bugs, which show that the tests detect broken safety rules. Each entry gives a name
/// and the faulty behaviour. instrument.py adds them to a copy of the product, in which at most one
/// is enabled at a time.
#define KINDRED_BUGS(X)                                                                            \
  X(merge_without_floor, "a merge keeps overwritten SET versions")                                 \
  X(vector_only_put_context, "DPUT returns its own dot as a vector entry")                         \
  X(put_context_not_stored, "a write does not add its context's dots to the state")                \
  X(actor_reused_after_restart, "a replica keeps its actor after a crash")                         \
  X(write_sent_without_siblings, "a write is replicated without the key's other siblings")         \
  X(ack_before_store, "a replica acknowledges before its write is durable")                        \
  X(bootstrapping_replica_reads, "a bootstrapping replica answers reads")                          \
  X(bootstrapping_replica_acks, "a bootstrapping replica counts towards W")                        \
  X(bootstrapping_replica_coordinates, "a bootstrapping replica coordinates requests")             \
  X(bootstrap_from_one, "a bootstrap ends after merging from only one replica")                    \
  X(bootstrap_trusts_unstored, "a bootstrap treats a pending write as durable")                    \
  X(bootstrapping_source_trusted, "a bootstrap relies on sources that are bootstrapping too")      \
  X(failed_relay_not_bypassed, "the messages that a failed relay held are not sent again")         \
  X(protocol_raised_early, "the protocol version rises although a member is down")                 \
  X(coordinated_twice, "a forwarded write is coordinated by two nodes")                            \
  X(reads_show_later_writes, "a pipelined read sees a later write of its client")                  \
  X(repeated_set_overtakes_queued, "a repeated SET overtakes later SETs from its node")            \
  X(reads_and_writes_overlap, "pipelined reads and writes of one key run concurrently")            \
  X(separate_writes_overlap, "pipelined writes overlap although sent separately")                  \
  X(overtaken_write_runs, "a refused pipelined write is retried after its successor ran")          \
  X(groups_overtake, "a strict request overtakes earlier ones on other log groups")                \
  X(runs_behind_failure, "a strict request runs although a write before it has failed")            \
  X(snapshot_unchecked, "a multi-key read ignores writes between its two rounds")                  \
  X(remote_ack_counts, "a replica in another site counts towards a local write quorum")            \
  X(scan_ignores_keyspaces, "SCAN uses the default quorum and scope for all keyspaces")            \
  X(repeated_set_overtakes_acked, "a repeated SET overwrites a later SET that has succeeded")      \
  X(set_repeated_forever, "a SET is repeated above each concurrent one")                           \
  X(failed_erasure_ignored, "a former replica keeps a record whose delete has failed")             \
  X(set_not_repeated, "an acknowledgement with a higher dot is ignored")                           \
  X(repeated_set_counts_old_acks, "a repeated SET counts its first attempt's acknowledgements")    \
  X(leaderless_incr, "INCR and APPEND run without a leader during a network partition")            \
  X(leaderless_set_nx, "SET NX runs without a leader during a network partition")                  \
  X(expiry_not_recorded, "a key that a command saw as expired returns when the clock goes back")   \
  X(collection_deleted_by_timestamp, "DEL of a hash removes elements that it did not see")         \
  X(expired_elements_return, "an expired hash's elements return when it is written again")         \
  X(expiry_outlives_elements, "a hash that was emptied keeps its expiry")                          \
  X(leaderless_pop, "both sides of a network partition pop from a list")                           \
  X(list_ordered_by_node, "list elements are ordered by the writing node instead of by time")      \
  X(newest_hyperloglog_counts, "concurrent HyperLogLog versions are not merged")                   \
  X(flush_wraps_at_sixteen, "FLUSHDB also empties every sixteenth database")                       \
  X(flush_misses_a_quorum, "a flush succeeds although the nodes that are down are a quorum")       \
  X(flush_outlives_its_barrier, "a flush is committed although its barrier was lifted")            \
  X(executed_behind_barrier, "a leader executes requests behind a flush's barrier")                \
  X(flush_ignores_logs, "a flush's timestamp does not cover unapplied log entries")                \
  X(flush_without_election, "a leader that missed a flush can still commit its entries")           \
  X(watch_misses_undone_change, "WATCH misses an element that was added and removed")              \
  X(flush_takes_all_databases, "FLUSHDB empties the other databases too")                          \
  X(old_location_visible, "a migrated key stays visible at its old location")                      \
  X(deleted_key_expires_too, "a key deleted just before its expiry is reported as expired")        \
  X(one_replica_reports_expiry, "one replica that missed a PERSIST causes an expiry event")        \
  X(drain_not_awaited, "keys are migrated while requests still use their old location")            \
  X(key_used_before_migration, "a request uses a key's new location before the key is migrated")   \
  X(migrated_from_one_replica, "a key is migrated from one replica instead of a quorum")           \
  X(actor_kept_after_migration, "a write replaces a migrated version that it has not seen")        \
  X(migration_ignores_old_quorum, "a migration misses keys written with a smaller W")              \
  X(old_location_erased_unsynced, "a key can migrate back before its erasure is durable")          \
  X(old_location_kept_in_log, "a key can migrate back while a log could restore it")               \
  X(scan_trusts_old_location, "a scan returns a key that was deleted during its migration")        \
  X(late_expiry_not_reported, "client caches keep keys that the expiry scan found late")           \
  X(delta_without_base, "a delta is assumed to include its writer's earlier changes")              \
  X(write_quorum_one_short, "a write answers one acknowledgement early")                           \
  X(read_quorum_one_short, "a read answers one reply early")                                       \
  X(digest_ignores_siblings, "a digest mismatch is treated as a match")                            \
  X(set_covers_nothing, "SET does not replace the siblings on its coordinator")                    \
  X(duplicate_ack_counts, "two acknowledgements of one replica count twice")                       \
  X(timestamp_not_above_state, "a write's timestamp may be lower than the key's existing ones")    \
  X(actor_survives_late_failure, "a local store that fails after its request ended is ignored")    \
  X(epoch_not_checked, "a replica accepts requests from a different epoch")                        \
  X(new_replica_serves, "a new replica counts as bootstrapped before it has any data")             \
  X(write_quorum_of_old_only, "a write to a moving partition needs only the old replicas")         \
  X(old_replicas_serve_reads, "a move ends while R of the old replicas may not know of it")        \
  X(old_replica_erased_early, "an old replica is erased before the new ones have its data")        \
  X(actor_kept_on_regain, "a replica that returns to a node reuses its old actor")                 \
  X(hint_acked_before_store, "a fallback acknowledges a hint before it is durable")                \
  X(hint_stored_as_replica, "a fallback stores a hint as if it were a replica's record")           \
  X(bootstrap_ignores_sites, "a bootstrap's sources need not overlap local write quorums")         \
  X(site_source_incomplete, "a new site's replica copies from a peer that is still copying")       \
  X(hint_dropped_unstored, "a hint is erased before its target has stored it")                     \
  X(fallback_actor_kept, "a fallback's actor outlives its hint")                                   \
  X(own_hint_counts, "the coordinator's own hint counts for W")                                    \
  X(late_own_hint_counts, "a fallback's hint and the hint's target both count towards W")          \
  X(late_load_answers, "a load that fails after its request was answered answers it again")        \
  X(late_reads_dropped, "a retried read ignores a late reply to its first attempt")                \
  X(hints_left_behind, "a member leaves while it still holds hints")                               \
  X(leaving_node_accepts_hints, "a leaving member accepts hints after reporting that it has none") \
  X(empty_fallback_counts, "a fallback without a hint counts for R without a primary")             \
  X(tree_not_folded, "an inner Merkle tree node reflects only one of its leaves")                  \
  X(tree_not_updated_by_exchange, "anti-entropy repairs do not update the Merkle tree")            \
  X(wrong_tree_is_kept, "a Merkle tree that differs although no key does is not rebuilt")          \
  X(exchange_sends_nothing, "anti-entropy pulls from the peer but never pushes")                   \
  X(resolver_ignored, "reads return the newest sibling instead of using the resolver")             \
  X(covering_set_without_read, "a SET without last-write-wins skips its quorum read")              \
  X(keyspace_write_quorum_forgotten, "a bootstrap ignores keyspaces with a smaller W")             \
  X(full_disk_acks, "a node acknowledges writes that its storage engine refused")                  \
  X(quarantine_skips_bootstrap, "a replica with a corrupt record is not bootstrapped again")       \
  X(patch_unchecked, "a damaged page is replaced by whatever a peer has in its range")             \
  X(last_record_discarded, "a record that no replica can read is removed")                         \
  X(lost_record_keeps_the_actor, "a replica keeps its actor after losing a record")                \
  X(unanswered_write_resent, "a write sent to an unresponsive peer is also sent to another")       \
  X(minority_decides, "exactly half of the voters count as a majority")                            \
  X(accepted_proposal_undecided, "an accepted proposal stays undecided after its proposer fails")  \
  X(accepted_config_ignored, "a proposer ignores what voters have accepted before")                \
  X(promise_not_synced, "a voter answers before its vote is stored")                               \
  X(suspicion_not_refuted, "a member does not refute a suspicion that it has failed")              \
  X(incarnation_unbounded, "an arbitrarily large jump in an incarnation number is accepted")       \
  X(gossip_not_exchanged, "members never exchange their views of the membership")                  \
  X(local_pause_suspects_peers, "a node that was paused suspects its peers of being unresponsive") \
  X(old_round_merges, "a state from before a reap round is merged after it")                       \
  X(write_after_saving_trees, "a node stores writes after saving its Merkle trees at shutdown")    \
  X(save_mark_kept, "startup trusts Merkle trees that were saved before an earlier run")           \
  X(reap_without_hints_report, "a reap round commits while members hold or accept old hints")      \
  X(reap_changed_replica, "a replica reaps a key that has changed since the vote")                 \
  X(reap_without_one_replica, "a reap round commits without the last replica's vote")              \
  X(reap_ignores_digests, "a replica votes to reap a tombstone that it does not hold")             \
  X(timestamp_below_reap_round, "a new write gets a timestamp below the last reap round")          \
  X(hint_round_below_vote, "new hints carry the committed reap round, not the voted one")          \
  X(newer_hint_dropped, "a hint is dropped although it is newer than the reap round")              \
  X(quarantine_not_stored, "a replica skips its bootstrap if it crashes after a quarantine")       \
  X(emptying_not_stored, "a replica skips its bootstrap if it crashes while being emptied")        \
  X(quarantine_keeps_its_vote, "a replica keeps its reap vote after losing a tombstone")           \
  X(range_read_ignores_reap, "a range read ignores a reap round that commits during it")           \
  X(stale_replica_loses_new_writes, "emptying an outdated replica also erases newer writes")       \
  X(future_round_accepted, "a reap round far ahead of the cluster clock is accepted")              \
  X(new_member_is_down, "a node that has just joined counts as down until it responds")            \
  X(new_replica_falls_behind, "a new replica treats the current reap round as missed")             \
  X(unsynced_mark_trusted, "unsynced reap progress is trusted after a crash")                      \
  X(old_site_serves_reads, "a move ends while a local quorum may not know of it")                  \
  X(old_n_after_removal, "a removal brings back the quorums from before N was raised")             \
  X(n_lowered_early, "quorums use a lowered N before all replicas have caught up")                 \
  X(layer_split_without_epoch, "a partition is split without starting a new epoch")                \
  X(split_skips_bootstrap, "a replica split from a bootstrapping one counts as bootstrapped")      \
  X(key_in_tree_of_wrong_layer, "a key is added to the Merkle tree of the wrong layer")            \
  X(clock_follows_a_step, "setting a machine's clock moves its node's cluster clock")              \
  X(replaced_set_needs_no_quorum, "a SET without a quorum succeeds because a later one did")       \
  X(large_replaced_unseen, "DEL of a large collection removes elements that it did not see")       \
  X(difference_keeps_removed, "a catch-up keeps elements that the peer has removed")               \
  X(difference_drops_unseen, "a catch-up drops elements that the peer has never seen")             \
  X(difference_mixes_snapshots, "the pages of a catch-up come from different snapshots")           \
  X(catch_up_hides_writes, "a catch-up overwrites writes that arrived while it ran")               \
  X(catch_up_joined_late, "a request relies on a catch-up that started before it")                 \
  X(catch_up_outlives_flush, "a catch-up restores data that was flushed while it ran")             \
  X(deferred_update_outlives_flush, "a background merge restores data that was flushed meanwhile") \
  X(summary_hides_elements, "SCAN treats elements omitted from a summary as removed")              \
  X(removal_by_timestamp, "HDEL and SREM remove versions that they did not see")                   \
  X(set_spares_elements, "a SET leaves older elements that it did not see")                        \
  X(one_replica_expires_elements, "a replica that missed a PERSIST expires elements everywhere")   \
  X(expiry_removes_later_elements, "an expiry removes elements that were written after it")        \
  X(expiry_below_timestamp, "elements written with a fast clock survive their key's expiry")       \
  X(field_ttl_sent_alone, "a replica receives a field's TTL without the field")                    \
  X(field_ttl_outlives_value, "a field TTL applies to a value that was written later")             \
  X(field_persist_unrecorded, "HPERSIST loses to an earlier HEXPIRE that it did not see")          \
  X(increment_resets_field_ttl, "HINCRBY undoes a concurrent change of the TTL")                   \
  X(retired_field_restamped, "retiring an expired field overrides unseen writes")                  \
  X(field_removed_unconfirmed, "expired fields are removed while a replica is down")               \
  X(losing_type_stays, "a merge keeps the losing type of a conflict")                              \
  X(older_ttl_wins, "a TTL that ran out on one side beats a later renewal")                        \
  X(redis_commands_sloppy, "Redis commands use sloppy quorums by default")                         \
  X(sloppy_writes_not_gathered, "a leader ignores the sloppy writes of an outage")                 \
  X(leaderless_elements_refused, "HSET, SADD, HDEL and SREM are refused without a leader")         \
  X(early_delta_merged, "a replica merges a delta before the writes on which it depends")          \
  X(batch_ignores_own_write, "a leaderless batch commits over a newer write of the same actor")    \
  X(hinted_delta_covers_all, "a delta is sent to a fallback with the key's full context")          \
  X(blocked_client_overtaken, "a push does not serve the clients that are blocked on its key")     \
  X(stale_replica_kept, "a replica that missed a reap round is not emptied")                       \
  X(failed_tombstone_ignored, "a failed tombstone write leaves reap progress intact")              \
  X(changed_key_evicted, "an eviction deletes a key that has changed since")                       \
  X(eviction_spares_older, "an eviction leaves older values that it has not seen")                 \
  X(eviction_hides_newer, "an eviction discards a newer SET that it has not seen")                 \
  X(leader_ignores_opt_out, "a leader evicts a key whose keyspace forbids that")                   \
  X(opted_out_key_chosen, "a key whose keyspace forbids eviction becomes a victim")                \
  X(minority_evicts_collection, "a collection is evicted without a leader")                        \
  X(older_term_accepted, "a replica accepts entries of a term before the one it promised")         \
  X(gap_closed_before_checkpoint, "a gap closes while its writes are only in memory")              \
  X(sloppy_read_not_reported, "a leaderless write over a sloppy read counts as strict")            \
  X(string_read_with_holes, "one replica answers with a string that lacks a part")                 \
  X(promise_not_stored, "a replica votes without storing its promise")                             \
  X(entry_acked_before_store, "a replica acknowledges an entry before it is durable")              \
  X(latest_log_ignored, "a new leader keeps its own log instead of the latest")                    \
  X(interruptions_unlimited, "a request is executed again after every leader change")              \
  X(interrupted_ignores_history, "a request that committed is reported as interrupted")            \
  X(handover_ignores_procedures, "a leader hands over in the middle of a long procedure")          \
  X(pipeline_commits_together, "all entries in flight commit together with the first")             \
  X(pipeline_forgets_replies, "a retry misses its reply in an earlier uncommitted entry")          \
  X(leader_survives_restart, "a restarted leader continues its term")                              \
  X(leader_skips_quorum_read, "a new leader does not merge keys from a majority")                  \
  X(applied_before_commit, "effects enter the store before the commit")                            \
  X(read_only_unconfirmed, "a batch without writes is answered without a majority")                \
  X(request_ids_ignored, "a retried request is executed again")                                    \
  X(forgotten_request_repeated, "a retry below the history horizon is executed")                   \
  X(entry_omits_unreplicated_value, "an entry omits a value that only the leader holds")           \
  X(fragments_truncated, "the log drops fragments before their write is applied")                  \
  X(silent_node_served, "an element is popped for a client whose node may be dead")                \
  X(roll_call_skipped, "a new leader lets commands overtake the blocked clients")                  \
  X(popped_reply_truncated, "the log drops a reply to a pop before its node has it")               \
  X(later_reads_not_recalled, "a pipelined read returns an older state than the one before it")    \
  X(interruption_uses_timeout, "an interrupted request has no time for its next attempt")          \
  X(reads_overlap_in_minority, "strict reads lose their order if the majority seems down")         \
  X(waiting_read_keeps_ttl, "a pipelined read misses the renewal of a TTL while it waits")         \
  X(undeclared_group_used, "a script overtakes its pipeline in a group that it has not declared")  \
  X(lock_awaits_release_forever, "a transaction hangs at the target of a stalled transfer")        \
  X(reads_delay_release, "constant reads keep a log from releasing its partitions")                \
  X(returned_read_overtaken, "a read that a leader gives back sees its pipeline's later write")    \
  X(set_without_leader, "a strict SET bypasses the log")                                           \
  X(set_below_pending, "an acknowledgement ignores the dots of unapplied entries")                 \
  X(missed_put_commits, "a leader keeps its term although a request has missed a DPUT")            \
  X(request_precedes_reports, "a request runs before the followers have named their DPUTs")        \
  X(lost_list_ignored, "a leader trusts a follower that has lost its list of DPUTs")               \
  X(unfinished_put_forgotten, "a leader forgets a named DPUT that its check did not find")         \
  X(unchecked_entry_accepted, "a follower stores an entry that may have missed its DPUT")          \
  X(doubted_entry_kept, "a resigning leader keeps an entry that has missed a DPUT")                \
  X(put_acks_of_any_term, "a DPUT that spans an election is not sent again")                       \
  X(get_ignores_pending, "a read does not wait for an undecided entry")                            \
  X(gap_not_stored, "a restart forgets that the replica skipped log entries")                      \
  X(gap_closed_unmerged, "a replica that skipped entries is trusted before it has merged")         \
  X(target_ignores_release, "a group executes requests before its source has released the keys")   \
  X(get_ignores_source, "a read does not wait for the entries of its key's former group")          \
  X(ended_log_restored, "a replica restores the records of a log that has ended")                  \
  X(missed_transfer_ignored, "a replica that missed a transfer answers reads alone")               \
  X(request_outlives_grouping, "a leader does not return the requests of an earlier grouping")     \
  X(strict_request_gives_up, "a strict GET or SET fails early during a slow election")             \
  X(unadmitted_replica_answers, "a new data directory answers before its readmission")             \
  X(readmission_keeps_epochs, "replicas do not reject a replaced data directory")                  \
  X(replaced_directory_continues, "a replaced directory installs its successor's configuration")   \
  X(replaced_majority_admitted, "a majority of a partition is replaced without the operator")      \
  X(seedless_node_admits, "a node without seeds admits members")                                   \
  X(seedless_member_starts, "a member of several starts without seeds")                            \
  X(truncated_before_applied, "an entry is dropped before a majority has applied it")              \
  X(recovering_replica_votes, "a replica that lost data counts towards a majority")                \
  X(bootstrap_ignores_log, "a bootstrap ends before the log has caught up")                        \
  X(drain_request_hidden, "a node checks whether it may drain without telling its peers")          \
  X(commit_without_new_replicas, "a moving partition commits on its old replicas alone")           \
  X(stale_working_key, "the leader misses a plain write to a key that it has loaded")              \
  X(absence_not_confirmed, "a key is reaped although a replica received it after its vote")        \
  X(full_replica_keeps_entries, "a replica without room keeps the entries that it cannot apply")   \
  X(log_floods_queue, "a log writes all its entries into a full storage queue")                    \
  X(applier_floods_queue, "a log applies all its entries into a full storage queue")               \
  X(hints_wait_for_room, "hints for a replica without room block reaping")                         \
  X(full_replica_reads_alone, "a replica without room answers a read without a dropped entry")     \
  X(full_replica_answers_peer, "a replica without room answers a fetch without a dropped entry")   \
  X(log_writes_obsolete, "a log writes discarded entries into a full storage queue")               \
  X(queue_keeps_all_keys, "a leader evicts no cached key while requests are queued")               \
  X(queued_keys_evicted, "a leader evicts the cached keys of queued requests")                     \
  X(slow_follower_refuses_all, "a follower with a full storage queue refuses heartbeats")          \
  X(slow_follower_takes_all, "a follower with a full storage queue takes entries of any size")     \
  X(slow_leader_appends, "a leader with a full storage queue appends entries of any size")         \
  X(waiting_bytes_unlimited, "a follower keeps waiting entries of any size")                       \
  X(full_replica_keeps_log, "a replica without room never erases its stored log")                  \
  X(full_replica_verifies_reads, "a replica without room waits for a check that it cannot finish") \
  X(outdated_late_reply_used, "a late reply is used although a later attempt may have executed")   \
  X(outdated_confirmation, "a confirmation from an earlier configuration commits its round")       \
  X(fold_beside_full_replica, "a counter that a replica cannot store blocks reaping")              \
  X(dirty_beyond_reserve, "dirty records may outgrow the disk reserve")                            \
  X(logged_key_reaped, "a key is reaped while a log entry for it remains")                         \
  X(predecessor_ignored, "the leader executes a request before its predecessor arrives")           \
  X(request_in_doubt_falls_back, "a request falls back after it may have been executed")           \
  X(expired_read_skips_leader, "a key that just expired is read without the leader")               \
  X(backup_skips_logs, "a backup does not wait for logged transactions")                           \
  X(backup_without_pause, "transactions start during a backup")                                    \
  X(write_ignores_lock, "a single write does not wait for a prepared key")                         \
  X(holder_not_wounded, "an older transaction waits for a younger one")                            \
  X(lost_locks_ignored, "a participant prepares although it has lost its locks")                   \
  X(reader_not_prepared, "a participant that only read is not asked to vote")                      \
  X(read_locks_not_logged, "a new leader unlocks the keys that a transaction has only read")       \
  X(late_key_ignores_expiry, "a script sees a write from after the expiry of a live key")          \
  X(inherited_entries_dropped, "a new leader drops entries that a slow replica must store")        \
  X(retry_recorded_again, "a later entry stands for a retried write's own")                        \
  X(reaped_key_logged, "a leader logs the empty state of a key that has been reaped")              \
  X(displaced_client_ignored, "a roll call omits the clients whose keys have changed groups")      \
  X(sources_clients_ignored, "a roll call omits the clients of the group's former logs")           \
  X(committed_pop_refused, "a committed pop gets NOQUORUM if it misses a large W")                 \
  X(retried_read_loses_time, "a retried read is judged by the client's clock")                     \
  X(logged_retry_unconfirmed, "a retry gets NOQUORUM although its entry is in the log")            \
  X(expiry_read_without_leader, "a strict read judges an expiry without a leader")                 \
  X(vote_before_commit, "a participant votes before its prepare record is committed")              \
  X(prepared_locks_not_restored, "a new leader does not lock prepared keys")                       \
  X(prepared_aborted_alone, "a prepared participant aborts after a timeout")                       \
  X(commit_before_decision, "participants commit before the decision is durable")                  \
  X(abort_unconfirmed, "a deposed coordinator reports a transaction as aborted")                   \
  X(prepare_truncated, "an unresolved prepare record is truncated")                                \
  X(decision_forgotten_early, "a decision is dropped before all participants commit")              \
  X(unlocked_before_applied, "a participant unlocks a key before applying its effect")             \
  X(get_ignores_prepared, "a replica answers a read of a prepared key at once")                    \
  X(site_writes_ignored, "a leader does not wait for the local writes of the client's site")       \
  X(reply_before_site, "an atomic command is answered before its site has the result")             \
  X(local_write_read_unsecured, "a local write that was read stays in one site")                   \
  X(watch_not_spread, "a read after WATCH can be older than the watched version")                  \
  X(published_before_the_write, "a script's PUBLISH is sent before its commit")                    \
  X(procedure_passes_rollback, "a script overtakes an earlier one that was rolled back")           \
  X(command_passes_procedure, "a command overtakes an earlier script of its client")               \
  X(login_survives_join, "a client keeps the access that it had before its node joined")           \
  X(deleted_library_forgotten, "a deleted library leaves no tombstone")                            \
  X(function_of_two_libraries, "two libraries keep a function of the same name")                   \
  X(libraries_compared_by_name, "the catalog's digest ignores the versions of libraries")          \
  X(function_list_not_sent, "a library is sent without its list of functions")                     \
  X(flushed_script_returns, "the catalog accepts entries older than its last flush")               \
  X(loaded_below_a_flush, "a script's timestamp can be older than the last flush")                 \
  X(unpack_count_wraps, "unpack() accepts a range of 2^32 values")                                 \
  X(script_stack_uncounted, "a script's stack does not count as memory")                           \
  X(script_stack_unbounded, "nested library calls can overflow the stack of a script")             \
  X(script_takes_reserve, "a large script leaves no memory for small ones")                        \
  X(counter_reset_not_stored, "a SET or deletion leaves no reset of a counter")                    \
  X(renewal_revives_increments, "a TTL change renews increments that have expired")                \
  X(carrier_continues_run, "a retired writer's increment drops the sum that it carries")           \
  X(unstable_writer_folded, "increments are folded before all replicas have seen them")            \
  X(active_writer_folded, "a writer is folded while it is in use")                                 \
  X(leader_shares_actor, "log entries use the actor of the leader's plain writes")

namespace kindred::bug_bank {
enum class Bug {
  none,
#define KINDRED_BUG_ENUM(name, text) name,
  KINDRED_BUGS(KINDRED_BUG_ENUM)
#undef KINDRED_BUG_ENUM
};
/// Returns the planted bug that the environment variable KINDRED_BUG selects, or Bug::none.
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
/// The enabled bug. The simulator sets it before a run; access is not synchronised.
inline Bug active = named_by_environment();
}  // namespace kindred::bug_bank
#define KINDRED_BUG(name) (::kindred::bug_bank::active == ::kindred::bug_bank::Bug::name)
