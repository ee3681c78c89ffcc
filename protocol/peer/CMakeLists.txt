kindred_library(kindred_peer HOT
  SOURCES frame.cc frame_builder.cc frame_reader.cc large_frame.cc link_auth.cc message_bytes.cc message_reader.cc part_reader.cc
          message_limits.cc message_reader_repair.cc
  DEPENDS kindred_hmac kindred_record kindred_causal kindred_entropy kindred_ring)
