kindred_library(kindred_memory HOT
  SOURCES block_pool.cc memory_engine.cc ordered_index.cc record.cc
  DEPENDS kindred_plugin_sdk Boost::headers)
