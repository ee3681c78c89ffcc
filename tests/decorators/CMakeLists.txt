# Storage engines for tests: they inject faults, count calls or discard data.
add_library(kindred_decorators STATIC counting_engine.cc fault_engine.cc null_engine.cc)
target_link_libraries(kindred_decorators PUBLIC kindred_api)
