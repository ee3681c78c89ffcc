kindred_test(peer_test
  SOURCES frame_test.cc leader_message_test.cc link_auth_test.cc message_test.cc part_reader_test.cc
  DEPENDS kindred_peer APART part_reader_test.cc)
