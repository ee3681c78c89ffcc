# Each library and each module is listed after those that it depends on.
kindred_library(protocol MODULES hmac resp record context rdb scripts peer
  DEPENDS kindred_shard OpenSSL::Crypto PkgConfig::ZSTD Threads::Threads ${KINDRED_LZF})
kindred_library(command DEPENDS kindred_protocol)

if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")  # This file is called only if the processor supports AVX2.
  set_source_files_properties(record/hash_avx2.cc PROPERTIES COMPILE_OPTIONS -mavx2)
endif()
