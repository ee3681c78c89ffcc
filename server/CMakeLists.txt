# Each module defines its own library, and main.cc wires them together.
file(GLOB rooms RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list_file ${rooms})
  get_filename_component(room ${list_file} DIRECTORY)
  add_subdirectory(${room})
endforeach()

add_executable(kindred-server main.cc)
target_link_libraries(kindred-server PRIVATE ${KINDRED_PARTS}
  kindred_buffer kindred_config kindred_io kindred_large_values kindred_lmdb kindred_log kindred_memory kindred_plugin_api kindred_redis
  kindred_resolvers kindred_rocksdb kindred_server_node)
if(NOT KINDRED_SANITIZE)  # Sanitizers provide their own allocator.
  target_sources(kindred-server PRIVATE allocations.cc)
  target_link_options(kindred-server PRIVATE -Wl,--wrap=free)
endif()
target_compile_definitions(kindred-server PRIVATE KINDRED_VERSION="${PROJECT_VERSION}")
# Disable the unity build, so that the allocator functions in allocations.cc are not inlined into main.cc.
set_target_properties(kindred-server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR} UNITY_BUILD OFF)
