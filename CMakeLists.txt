# Kindred: a Dynamo-style key-value store whose nodes speak the Redis protocol.
# docs/design/testing.md describes the targets and the presets.
cmake_minimum_required(VERSION 4.4)
project(kindred VERSION 1.0.0 LANGUAGES C CXX)

option(KINDRED_TESTS "Build tests" ON)
option(KINDRED_BENCH "Build microbenchmarks" ON)
option(KINDRED_WERROR "Treat warnings as errors, as ./kindred test --all does" OFF)
option(KINDRED_FUZZ "Build libFuzzer targets (clang only)" OFF)
set(KINDRED_SANITIZE "" CACHE STRING "Comma-separated sanitizers, such as address,undefined")

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_UNITY_BUILD_BATCH_SIZE 0)  # A unity build compiles each target as one translation unit.
set(CMAKE_UNITY_BUILD_RELOCATABLE ON)  # The compiler cache then serves other copies of the source.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -DNDEBUG")
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

# Compiling a library takes up to 2 GB, so the machine's memory limits the number of parallel compilers.
cmake_host_system_information(RESULT memory_mib QUERY TOTAL_PHYSICAL_MEMORY)
math(EXPR compilers_max "(${memory_mib} + 1024) / 2048")
if(compilers_max EQUAL 0)
  set(compilers_max 1)
endif()
set_property(GLOBAL PROPERTY JOB_POOLS compilers=${compilers_max})
set(CMAKE_JOB_POOL_COMPILE compilers)

# Source paths are relative to the root, so that messages and programs do not depend on the checkout's location.
include_directories(${PROJECT_SOURCE_DIR})
file(RELATIVE_PATH root_from_build ${PROJECT_BINARY_DIR} ${PROJECT_SOURCE_DIR})  # The form that ccache passes on.
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/= -ffile-prefix-map=${root_from_build}=)
find_program(KINDRED_CCACHE ccache)
if(KINDRED_CCACHE AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1 ${KINDRED_CCACHE})
endif()

# -Werror is passed in a response file, which the build does not track. It does not change the generated code, so
# ./kindred test --all and ./kindred up can share one build directory without recompiling it.
set(KINDRED_WERROR_FILE ${PROJECT_BINARY_DIR}/werror.rsp)
if(KINDRED_WERROR)
  file(WRITE ${KINDRED_WERROR_FILE} "-Werror\n")
else()
  file(WRITE ${KINDRED_WERROR_FILE} "-Wno-error\n")
endif()
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow $<$<COMPILE_LANGUAGE:CXX>:-Wnon-virtual-dtor> @${KINDRED_WERROR_FILE})
if(CMAKE_UNITY_BUILD)  # GCC takes the sources that a unity file includes for headers.
  add_compile_options($<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-subobject-linkage>)
endif()
if(KINDRED_SANITIZE)
  add_compile_options(-fsanitize=${KINDRED_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KINDRED_SANITIZE})
endif()

include(conf/compiler.cmake)
include(conf/hardening.cmake)
include(conf/dependencies.cmake)
include(conf/targets.cmake)
foreach(folder replication protocol plugins server tests bench)
  add_subdirectory(${folder})
endforeach()
include(conf/package.cmake)

if(KINDRED_FUZZ)  # Coverage guides the fuzzers through the libraries that have the decoders, and slows down any other.
  foreach(library data membership core protocol session node)
    target_compile_options(kindred_${library} PRIVATE -fsanitize=fuzzer-no-link)
  endforeach()
endif()

# These libraries use xxHash as a header-only library. By default it reads each word with memcpy(), which GCC does not
# inline under _FORTIFY_SOURCE.
foreach(library api buffer commands large memory protocol rocksdb)
  target_compile_definitions(kindred_${library} PRIVATE XXH_INLINE_ALL XXH_FORCE_MEMORY_ACCESS=1)
endforeach()
