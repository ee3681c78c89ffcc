# The node's metrics and their formatting for INFO.
kindred_room(kindred_metrics
  COLD metrics.cc info.cc process_metrics.cc
  DEPENDS kindred_command kindred_config kindred_membership kindred_shard kindred_plugin_api kindred_session)
