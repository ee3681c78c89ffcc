kindred_room(kindred_shard
  HOT shard.cc shard_messages.cc
  WARM shard_large.cc
  COLD shard_saved.cc
  DEPENDS kindred_coordinator kindred_core kindred_expiry kindred_reaping kindred_repair kindred_replica
          kindred_waiting)
