# kindred-transfer, a standalone tool that copies keys between Redis-compatible servers.
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
kindred_library(kindred_transfer_parts
  SOURCES bookmark.cc connection.cc copying.cc key_stream.cc progress.cc rdb_import.cc command_sender.cc
  DEPENDS kindred_rdb PkgConfig::HIREDIS)
add_executable(kindred-transfer main.cc)
target_link_libraries(kindred-transfer PRIVATE kindred_transfer_parts)
set_target_properties(kindred-transfer PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
