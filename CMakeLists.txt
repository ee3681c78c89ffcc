# Kindred: a Dynamo-style key-value store whose nodes speak the Redis protocol.
# Each module is one library. tests/structure checks the dependencies between them.
cmake_minimum_required(VERSION 3.25)
project(kindred VERSION 0.1.0 LANGUAGES C CXX)

set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

option(KINDRED_TESTS "Build tests" ON)
option(KINDRED_BENCH "Build microbenchmarks" ON)
option(KINDRED_WERROR "Treat warnings as errors, as ./kindred test does" OFF)
option(KINDRED_JOIN_ROOMS "Compile all server modules in a few large units (conf/rooms.cmake)" OFF)
option(KINDRED_FUZZ "Build libFuzzer targets (clang only)" OFF)
option(KINDRED_BUG_BANK "Compile the deliberate bugs in (tests only, never a server for users)" OFF)
set(KINDRED_SANITIZE "" CACHE STRING "Comma-separated sanitizers, such as address,undefined")
# This saves a second or two per file. Builds without it verify that every file includes what it uses.
option(KINDRED_PRECOMPILED_HEADERS "Precompile the libraries' most used headers" OFF)

# Use source paths relative to the root, so that all checkouts on a machine share one compiler cache. Objects that GCC
# builds with precompiled headers cannot be shared.
add_compile_options(-ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
find_program(KINDRED_CCACHE ccache)
if(KINDRED_CCACHE AND NOT DEFINED CMAKE_CXX_COMPILER_LAUNCHER)
  if(KINDRED_PRECOMPILED_HEADERS AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    # ccache's manual requires this sloppiness for precompiled headers. Depend mode avoids preprocessing twice.
    set(kindred_ccache_options CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_DEPEND=1)
  endif()
  set(CMAKE_CXX_COMPILER_LAUNCHER env CCACHE_BASEDIR=${PROJECT_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${kindred_ccache_options} ${KINDRED_CCACHE})
endif()

# -Werror is passed in a response file, which the build does not track. It does not change the generated code, so
# ./kindred test and ./kindred up can share one build directory without recompiling it.
set(KINDRED_WERROR_FILE ${PROJECT_BINARY_DIR}/werror.rsp)
if(KINDRED_WERROR)
  file(WRITE ${KINDRED_WERROR_FILE} "-Werror\n")
else()
  file(WRITE ${KINDRED_WERROR_FILE} "-Wno-error\n")
endif()
add_compile_options(-Wall -Wextra -Wpedantic -Wshadow -Wnon-virtual-dtor @${KINDRED_WERROR_FILE})
# Release builds keep assertions (KINDRED_ASSERT) and, except in hot code, frame pointers for profilers. No library
# interposes our functions, so exported functions may be inlined too.
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1 -fno-semantic-interposition -fno-plt -fno-omit-frame-pointer -DNDEBUG")
if(KINDRED_SANITIZE)
  add_compile_options(-fsanitize=${KINDRED_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${KINDRED_SANITIZE})
endif()
if(KINDRED_FUZZ)
  add_compile_options(-fsanitize=fuzzer-no-link)  # Instrument the libraries as well as the fuzzers.
endif()
if(KINDRED_BUG_BANK)
  add_compile_definitions(KINDRED_BUG_BANK=1)
endif()

find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(Boost 1.74 REQUIRED)

function(kindred_compile_apart)
  if(ARGN)
    set_source_files_properties(${ARGN} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  endif()
endfunction()

# kindred_library(NAME SOURCES ... DEPENDS ... [APART ...]) defines a static library whose headers are included
# relative to the root. APART excludes sources from unity builds because their file-local names clash with others.
function(kindred_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS;APART" ${ARGN})
  kindred_compile_apart(${ARG_APART})
  add_library(${name} STATIC ${ARG_SOURCES})
  set_target_properties(${name} PROPERTIES UNITY_BUILD_BATCH_SIZE 40)  # Headers dominate the compile time.
  target_include_directories(${name} PUBLIC ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PUBLIC ${ARG_DEPENDS})
  if(KINDRED_PRECOMPILED_HEADERS)
    target_precompile_headers(${name} REUSE_FROM kindred_precompiled)
  endif()
endfunction()

# kindred_test(NAME SOURCES ... DEPENDS ... [APART ...] [TIMEOUT seconds] [LABELS label] [OPTIMISED]) registers a
# GoogleTest program with CTest. Tests labelled `threads` also run under the thread sanitizer.
# Compiling a test usually takes longer than running it, so its sources are compiled with -O0 unless it is OPTIMISED.
# They are linked into this program only, so the server never gets an unoptimised copy of an inline function.
function(kindred_test name)
  cmake_parse_arguments(ARG "OPTIMISED" "TIMEOUT;LABELS" "SOURCES;DEPENDS;APART" ${ARGN})
  kindred_compile_apart(${ARG_APART})
  add_executable(${name} ${ARG_SOURCES})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR})
  target_link_libraries(${name} PRIVATE ${ARG_DEPENDS} GTest::gmock GTest::gtest_main)
  if(NOT ARG_OPTIMISED)
    target_compile_options(${name} PRIVATE -O0)
    if(KINDRED_PRECOMPILED_HEADERS)
      target_precompile_headers(${name} REUSE_FROM kindred_test_precompiled)
    endif()
  endif()
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 600)  # Long enough for sanitizer builds on a busy machine.
  endif()
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES TIMEOUT ${ARG_TIMEOUT} LABELS "${ARG_LABELS}")
endfunction()

if(KINDRED_TESTS)
  enable_testing()
  find_package(GTest REQUIRED)
endif()

if(KINDRED_PRECOMPILED_HEADERS)
  file(GENERATE OUTPUT ${PROJECT_BINARY_DIR}/precompiled.cc CONTENT "")
  set(kindred_headers <algorithm> <array> <atomic> <chrono> <cmath> <condition_variable> <cstdint> <deque> <functional>
      <map> <memory> <mutex> <optional> <random> <set> <span> <string> <string_view> <thread> <unordered_map>
      <unordered_set> <utility> <variant> <vector> <boost/container/flat_map.hpp> <boost/container/small_vector.hpp>)
  # With precompiled headers, GCC 12 reports false overflows in std::string's operator+. ASan finds real ones.
  add_compile_options("$<$<CXX_COMPILER_ID:GNU>:-Wno-array-bounds;-Wno-restrict;-Wno-stringop-overflow;-Wno-stringop-overread>")
  add_compile_definitions(BOOST_ALL_NO_LIB _FILE_OFFSET_BITS=64)  # Some libraries set these; all targets must agree.
  add_library(kindred_precompiled STATIC ${PROJECT_BINARY_DIR}/precompiled.cc)
  target_precompile_headers(kindred_precompiled PRIVATE ${kindred_headers})
endif()
if(KINDRED_PRECOMPILED_HEADERS AND KINDRED_TESTS)
  # This target is an executable because executables are compiled with different options than libraries.
  add_executable(kindred_test_precompiled ${PROJECT_BINARY_DIR}/precompiled.cc)
  target_compile_options(kindred_test_precompiled PRIVATE -O0)
  target_link_libraries(kindred_test_precompiled PRIVATE GTest::gmock GTest::gtest_main)
  target_precompile_headers(kindred_test_precompiled PRIVATE ${kindred_headers} <gmock/gmock.h> <gtest/gtest.h>)
endif()

include(conf/rooms.cmake)
foreach(folder replication protocol plugins server tests bench)
  if(EXISTS ${PROJECT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()

include(conf/package.cmake)
