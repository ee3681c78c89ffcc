kindred_test(rdb_test DEPENDS kindred_protocol)
target_compile_definitions(rdb_test PRIVATE KINDRED_PAYLOADS="${CMAKE_CURRENT_SOURCE_DIR}/payloads.txt")
