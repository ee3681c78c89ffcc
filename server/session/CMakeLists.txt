kindred_library(kindred_session HOT
  SOURCES call.cc hub.cc reply_slot.cc session.cc session_calls.cc session_limits.cc session_output.cc script_session.cc
          channels.cc client_list.cc cluster_text.cc hub_changes.cc hub_memory.cc hub_waits.cc input_queue.cc key_events.cc
          monitor.cc notifications.cc ok_service.cc outcome_text.cc ring_view.cc script_claims.cc session_access.cc
          session_input.cc session_listening.cc session_scripts.cc session_transaction.cc slow_log.cc stats.cc task.cc tracking.cc
          transaction.cc script_waves.cc worker_scripts.cc
  DEPENDS kindred_access kindred_command kindred_context kindred_keyspace kindred_lua kindred_membership kindred_types kindred_record
          kindred_news kindred_resp kindred_routing kindred_ring kindred_causal Boost::headers)
