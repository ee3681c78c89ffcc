kindred_test(peer_test DEPENDS kindred_protocol NO_UNITY part_reader_test.cc)
target_compile_definitions(peer_test PRIVATE KINDRED_WIRE_SAMPLES="${CMAKE_CURRENT_SOURCE_DIR}/wire")
