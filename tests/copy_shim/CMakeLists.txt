# A preloaded library that logs large memory copies on event loop threads, for end-to-end tests.
add_library(kindred_copy_shim MODULE copy_shim.cc)
set_target_properties(kindred_copy_shim PROPERTIES PREFIX ""
  LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
target_link_libraries(kindred_copy_shim PRIVATE ${CMAKE_DL_LIBS})
