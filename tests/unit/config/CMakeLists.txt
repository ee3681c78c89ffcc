kindred_test(config_test DEPENDS kindred_node)
target_compile_definitions(config_test PRIVATE KINDRED_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
