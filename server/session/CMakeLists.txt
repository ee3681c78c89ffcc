kindred_room(kindred_session
  HOT call.cc command_metrics.cc hub.cc reply_queue.cc reply_slot.cc request_reader.cc session.cc
  WARM authentication.cc blocked_clients.cc channels.cc hub_slow_path.cc input_queue.cc key_events.cc
       last_write.cc monitor.cc notifications.cc outcome_text.cc script_request.cc script_session.cc pubsub.cc
       session_slow_path.cc stats.cc task.cc tracking.cc transaction.cc
       worker_scripts.cc command_runner.cc key_access.cc leader_procedure.cc procedure_call.cc procedure_effects.cc
       procedure_messages.cc command_traits.cc pipeline_order.cc queue_plan.cc store_overlay.cc common_prefix.cc
  COLD client_list.cc cluster_text.cc ok_service.cc ring_view.cc slow_log.cc together_advisor.cc
  DEPENDS kindred_access kindred_command kindred_context kindred_keyspace kindred_lua kindred_membership kindred_types
          kindred_record kindred_notifications kindred_resp kindred_routing kindred_ring kindred_causal Boost::headers)
