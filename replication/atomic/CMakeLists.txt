kindred_room(kindred_atomic
  WARM election.cc executor.cc follower_progress.cc forwarder.cc key_checks.cc leader.cc leader_locator.cc leader_network.cc
       leadership.cc log_applier.cc log_record.cc log_replica.cc log_store.cc majority.cc partition_log.cc peer_monitor.cc
       large_operation.cc replicated_log.cc request_history.cc staged_transaction.cc working_set.cc
  DEPENDS kindred_core kindred_replica kindred_types)
