kindred_test(peer_test DEPENDS kindred_peer NO_UNITY part_reader_test.cc)
