kindred_room(kindred_peer
  HOT frame.cc frame_builder.cc frame_reader.cc message_bytes.cc message_reader.cc
      leader_bytes.cc operation_bytes.cc
  WARM large_frame.cc message_limits.cc part_reader.cc
  COLD link_auth.cc message_reader_repair.cc
  DEPENDS kindred_hmac kindred_record kindred_causal kindred_entropy kindred_ring)
