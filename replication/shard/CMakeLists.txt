kindred_library(kindred_shard HOT SOURCES shard.cc shard_messages.cc shard_saved.cc shard_large.cc
  DEPENDS kindred_coordinator kindred_core kindred_expiry kindred_reaping kindred_repair kindred_replica kindred_waiting)
