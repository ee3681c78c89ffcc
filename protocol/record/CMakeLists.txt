# xxHash is compiled in (XXH_INLINE_ALL): only its header is needed.
kindred_library(kindred_record HOT
  SOURCES client_context.cc hash.cc key.cc record.cc state_bytes.cc
          collection_record.cc dump.cc block_tracing.cc large_records.cc node_file.cc saved_copy.cc
  DEPENDS kindred_causal kindred_entropy kindred_keyspace kindred_ring
  APART collection_record.cc)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  target_sources(kindred_record PRIVATE hash_avx2.cc)
  set_source_files_properties(hash_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2 SKIP_PRECOMPILE_HEADERS ON)
endif()
