# The node's metrics and their formatting for INFO.
kindred_room(kindred_figures
  COLD figures.cc info.cc process_figures.cc
  DEPENDS kindred_command kindred_config kindred_membership kindred_shard kindred_plugin_api kindred_session)
