if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set(wide_hash xxhash_avx2)
  add_library(xxhash_avx2 STATIC hash_avx2.cc)
  target_include_directories(xxhash_avx2 PRIVATE ${PROJECT_SOURCE_DIR})
  target_compile_options(xxhash_avx2 PRIVATE -mavx2)
endif()

# xxHash is compiled in (XXH_INLINE_ALL): only its header is needed.
kindred_room(kindred_record
  HOT hash.cc key.cc record.cc state_bytes.cc
  WARM block_tracing.cc client_context.cc collection_record.cc large_records.cc
  COLD dump.cc node_file.cc saved_replica.cc
  DEPENDS kindred_causal kindred_entropy kindred_keyspace kindred_ring ${wide_hash})
