kindred_room(kindred_buffer
  WARM buffered_engine.cc read_cache.cc write_log.cc write_table.cc
  DEPENDS kindred_plugin_sdk Threads::Threads)
