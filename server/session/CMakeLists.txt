kindred_room(kindred_session
  HOT call.cc hub.cc reply_slot.cc session.cc session_calls.cc session_limits.cc session_output.cc
  WARM channels.cc hub_changes.cc hub_memory.cc hub_waits.cc input_queue.cc key_events.cc monitor.cc notifications.cc
       outcome_text.cc script_claims.cc script_session.cc script_waves.cc session_access.cc session_input.cc
       session_listening.cc session_scripts.cc session_transaction.cc stats.cc task.cc tracking.cc transaction.cc
       worker_scripts.cc
  COLD client_list.cc cluster_text.cc ok_service.cc ring_view.cc slow_log.cc
  DEPENDS kindred_access kindred_command kindred_context kindred_keyspace kindred_lua kindred_membership kindred_types
          kindred_record kindred_news kindred_resp kindred_routing kindred_ring kindred_causal Boost::headers)
