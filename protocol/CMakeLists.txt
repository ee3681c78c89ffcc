# Each module is listed after the modules that it depends on.
kindred_module(hmac OpenSSL::Crypto)
kindred_module(resp kindred_causal)
kindred_module(command kindred_keyspace kindred_resp)
kindred_module(record kindred_entropy kindred_membership kindred_ports Threads::Threads)
kindred_module(context kindred_hmac kindred_record OpenSSL::Crypto)
kindred_module(rdb kindred_record kindred_resp kindred_types ${KINDRED_LZF})
kindred_module(scripts kindred_catalog kindred_record kindred_resp OpenSSL::Crypto)
kindred_module(peer kindred_atomic kindred_health kindred_hmac kindred_notifications kindred_scripts
  kindred_snapshot PkgConfig::ZSTD)

if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")  # This file is called only if the processor supports AVX2.
  set_source_files_properties(record/hash_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2)
endif()
