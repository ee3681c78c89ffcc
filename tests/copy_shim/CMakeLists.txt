# Tells of large copies on a server's event loops, for the end-to-end tests. Preloaded into it.
add_library(kindred_copy_shim MODULE copy_shim.cc)
set_target_properties(kindred_copy_shim PROPERTIES PREFIX ""
  LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(kindred_copy_shim PRIVATE ${CMAKE_DL_LIBS})
