kindred_room(kindred_memory
  CATCHING block_pool.cc memory_engine.cc ordered_index.cc record.cc
  DEPENDS kindred_plugin_sdk Boost::headers)
