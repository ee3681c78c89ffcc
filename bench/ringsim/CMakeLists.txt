# Computes the balance and costs of a ring without running a cluster: docs/sizing.md.
kindred_library(kindred_ringsim
  SOURCES efficiency.cc gossip.cc gossip_world.cc hot_keys.cc loads.cc moves.cc options.cc table.cc
  DEPENDS kindred_membership kindred_ring)

add_executable(kindred-ringsim main.cc)
target_link_libraries(kindred-ringsim PRIVATE kindred_ringsim)
set_target_properties(kindred-ringsim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

if(KINDRED_TESTS)
  kindred_test(ringsim_test SOURCES ringsim_test.cc DEPENDS kindred_ringsim)
endif()
