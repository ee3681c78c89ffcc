kindred_room(kindred_membership_codec
  COLD fields.cc message_codec.cc node_record_codec.cc
  DEPENDS kindred_membership kindred_record)
