kindred_room(kindred_atomic
  WARM decisions.cc effect_encoder.cc election.cc executor.cc follower_progress.cc forwarder.cc key_checks.cc
       key_lock.cc large_operation.cc leader.cc leader_locator.cc leader_network.cc leadership.cc log_applier.cc
       log_record.cc log_replica.cc log_store.cc majority.cc participant.cc participants.cc partition_log.cc
       peer_monitor.cc procedure_attempt.cc procedure_run.cc remote_keys.cc replicated_log.cc request_history.cc
       skipped_prepares.cc staged_transaction.cc step_router.cc term_state.cc transaction_records.cc working_set.cc
  DEPENDS kindred_core kindred_replica kindred_types)
