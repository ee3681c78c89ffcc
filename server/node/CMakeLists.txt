# Crash recovery decisions are a separate library because the simulator uses them too.
kindred_room(kindred_boot COLD boot.cc DEPENDS Boost::headers)

kindred_room(kindred_server_node
  HOT client_connections.cc shard_driver.cc
  WARM part_queue.cc peer_links.cc shard_driver_large.cc worker.cc worker_frames.cc worker_notifications.cc worker_iteration.cc
       worker_waits.cc
  COLD actor_names.cc admin_server.cc backup_files.cc backups.cc checkpoints.cc key_counts.cc
       library_sync.cc node.cc node_directory.cc node_files.cc notification_service.cc peer_messages.cc
       random_number.cc script_sync.cc serve.cc service_manager.cc storage_lifecycle.cc user_directory.cc
       worker_metrics.cc worker_ring.cc worker_service.cc worker_stop.cc
  DEPENDS kindred_access kindred_admin kindred_boot kindred_config kindred_metrics kindred_io kindred_log kindred_membership
          kindred_membership_codec kindred_shard kindred_peer kindred_plugin_api kindred_record kindred_session
          kindred_storage kindred_tls Threads::Threads)
