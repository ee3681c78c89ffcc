kindred_test(command_test DEPENDS kindred_command)
target_compile_definitions(command_test PRIVATE
  KINDRED_DOCS="${PROJECT_SOURCE_DIR}/docs")
