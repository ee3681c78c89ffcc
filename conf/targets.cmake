# Functions that define libraries, programs and tests.

# kindred_module(FOLDER [DEPENDENCY...]) defines the library kindred_FOLDER from all sources below FOLDER, except
# files named main.cc.
function(kindred_module folder)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${folder}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/main\\.cc$")
  if(sources)
    add_library(kindred_${folder} STATIC ${sources})
    target_link_libraries(kindred_${folder} PUBLIC ${ARGN})
  else()
    add_library(kindred_${folder} INTERFACE)
    target_link_libraries(kindred_${folder} INTERFACE ${ARGN})
  endif()
endfunction()

# kindred_program(NAME SOURCES ... DEPENDS ...) defines an executable at the top of the build directory.
function(kindred_program name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE ${ARG_DEPENDS})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
endfunction()

# kindred_test(NAME [SOURCES ...] [DEPENDS ...] [NO_UNITY ...] [LABELS label] [OPTIMISED]) registers a GoogleTest
# program with CTest.
#   SOURCES    Files or patterns. The default is every source in the current folder.
#   NO_UNITY   Files that are compiled separately because their file-local names clash with those of others.
#   LABELS     Tests labelled `threads` also run under the thread sanitizer.
#   OPTIMISED  Most tests take longer to compile than to run, so test code is optimised only on request.
function(kindred_test name)
  cmake_parse_arguments(ARG "OPTIMISED" "LABELS" "SOURCES;DEPENDS;NO_UNITY" ${ARGN})
  if(NOT ARG_SOURCES)
    set(ARG_SOURCES *.cc)
  endif()
  file(GLOB sources CONFIGURE_DEPENDS ${ARG_SOURCES})
  add_executable(${name} ${sources})
  set_property(SOURCE ${ARG_NO_UNITY} PROPERTY SKIP_UNITY_BUILD_INCLUSION ON)
  target_link_libraries(${name} PRIVATE ${ARG_DEPENDS} GTest::gmock GTest::gtest_main)
  if(NOT ARG_OPTIMISED)
    target_compile_options(${name} PRIVATE -O0)
  endif()
  add_test(NAME ${name} COMMAND ${name})
  set(timeout_s 600)
  if(KINDRED_SANITIZE)
    set(timeout_s 1800)
  endif()
  set_tests_properties(${name} PROPERTIES TIMEOUT ${timeout_s} LABELS "${ARG_LABELS}")
endfunction()
