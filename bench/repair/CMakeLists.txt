# Measures the cost of repair in one process: docs/design/anti-entropy.md.
add_executable(kindred-repair main.cc pair.cc)
target_include_directories(kindred-repair PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(kindred-repair PRIVATE kindred_shard kindred_peer kindred_record)
set_target_properties(kindred-repair PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

if(KINDRED_TESTS)
  add_test(NAME repair_cost_smoke COMMAND kindred-repair 20000)
  set_tests_properties(repair_cost_smoke PROPERTIES TIMEOUT 300 LABELS tree)
endif()
