# Commands for the tests that run shards without the server.
add_library(kindred_calls STATIC string_call.cc typed_call.cc)
target_link_libraries(kindred_calls PUBLIC kindred_data)
