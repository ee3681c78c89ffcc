kindred_room(kindred_session
  HOT call.cc hub.cc reply_slot.cc session.cc session_calls.cc session_limits.cc session_output.cc
  WARM channels.cc hub_changes.cc hub_memory.cc hub_waits.cc input_queue.cc key_events.cc monitor.cc notifications.cc
       outcome_text.cc script_request.cc script_session.cc session_access.cc session_input.cc
       session_subscriptions.cc session_routing.cc session_transaction.cc stats.cc task.cc tracking.cc transaction.cc
       worker_scripts.cc command_runner.cc key_access.cc leader_procedure.cc procedure_call.cc procedure_effects.cc
       procedure_messages.cc command_traits.cc pipeline_order.cc queue_plan.cc store_overlay.cc common_prefix.cc
  COLD client_list.cc cluster_text.cc ok_service.cc ring_view.cc slow_log.cc together_advisor.cc
  DEPENDS kindred_access kindred_command kindred_context kindred_keyspace kindred_lua kindred_membership kindred_types
          kindred_record kindred_notifications kindred_resp kindred_routing kindred_ring kindred_causal Boost::headers)
