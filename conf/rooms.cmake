# Compiles the server's modules either as separate libraries or as six large unity translation units.
# docs/design/build.md has the reasons and the times.

# The machine's memory in MiB, or the container's if that is less.
function(kindred_memory_mib result)
  cmake_host_system_information(RESULT mib QUERY TOTAL_PHYSICAL_MEMORY)
  file(GLOB limit_files /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes)
  foreach(limit_file ${limit_files})
    file(STRINGS ${limit_file} limit REGEX "^[0-9]+$")
    if(limit)
      math(EXPR limit "${limit} >> 20")
      if(limit LESS mib)
        set(mib ${limit})
      endif()
    endif()
  endforeach()
  set(${result} ${mib} PARENT_SCOPE)
endfunction()

function(kindred_optimise_parts)
  # GCC treats deeply nested branches as cold and optimises them for size, which would affect most of a flattened
  # function.
  set(hot -fomit-frame-pointer --param=hot-bb-frequency-fraction=1000000000)
  target_compile_options(kindred_catching PRIVATE ${hot})
  target_compile_options(kindred_hot PRIVATE -fno-exceptions ${hot})
  target_compile_options(kindred_warm PRIVATE -fno-exceptions)
  target_compile_options(kindred_cold PRIVATE -fno-exceptions -O1)
  if(KINDRED_BUILD_MEMORY_MIB GREATER 7000)
    foreach(part ${KINDRED_PARTS})  # Make the compiler collect garbage less often.
      target_compile_options(${part} PRIVATE --param=ggc-min-heapsize=1400000)
    endforeach()
  endif()
endfunction()

# Splits the units into two job pools of similar duration, so that two cores finish together. Compiling one unit needs
# up to 2.4 GB.
function(kindred_queue_parts)
  cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
  set(at_once 1)
  if(cores GREATER 2 AND KINDRED_BUILD_MEMORY_MIB GREATER 15000)
    set(at_once 3)
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS first=${at_once} second=${at_once})
  set_target_properties(${KINDRED_PARTS} PROPERTIES JOB_POOL_COMPILE first)
  if(KINDRED_BUILD_MEMORY_MIB GREATER 3000)
    set_target_properties(kindred_hot kindred_cold PROPERTIES JOB_POOL_COMPILE second)
  endif()
endfunction()

if(KINDRED_JOIN_ROOMS)
  set(KINDRED_BUILD_MEMORY_MIB "" CACHE STRING "Memory available to the build in MiB; detected if empty")
  if(NOT KINDRED_BUILD_MEMORY_MIB)
    kindred_memory_mib(KINDRED_BUILD_MEMORY_MIB)
  endif()
  # The order matters, because the linker keeps the first copy of each inline function.
  set(KINDRED_PARTS kindred_catching kindred_hot kindred_warm kindred_cold)
  foreach(part ${KINDRED_PARTS})
    add_library(${part} OBJECT)
    target_include_directories(${part} PRIVATE ${PROJECT_SOURCE_DIR})
    set_target_properties(${part} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  endforeach()
  add_library(kindred_rooms STATIC)
  target_link_libraries(kindred_rooms PRIVATE ${KINDRED_PARTS})
  target_include_directories(kindred_rooms INTERFACE ${PROJECT_SOURCE_DIR})
  kindred_queue_parts()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_BUILD_TYPE STREQUAL "Release")
    kindred_optimise_parts()
  endif()
endif()

# kindred_room(NAME [HOT|WARM|COLD|CATCHING sources]... DEPENDS targets) defines a server module.
#   HOT       code on the path of a plain GET or SET
#   WARM      code used by other common requests; choose this if in doubt
#   COLD      start and stop, membership, repair, administration, and thin layers over libraries
#   CATCHING  code that throws or catches, even in a header; the other groups disable exceptions
# Sources are compiled together, so file-local names must be unique across files.
function(kindred_room name)
  cmake_parse_arguments(ARG "" "" "CATCHING;HOT;WARM;COLD;DEPENDS" ${ARGN})
  if(NOT KINDRED_JOIN_ROOMS)
    kindred_library(${name} SOURCES ${ARG_CATCHING} ${ARG_HOT} ${ARG_WARM} ${ARG_COLD} DEPENDS ${ARG_DEPENDS})
    # Keep hot sources in their own unit, or their flattened functions would inline all the other code.
    set_source_files_properties(${ARG_CATCHING} ${ARG_HOT} ${ARG_WARM} ${ARG_COLD} PROPERTIES UNITY_GROUP rest)
    if(ARG_HOT)
      set_source_files_properties(${ARG_HOT} PROPERTIES UNITY_GROUP hot)
    endif()
    set_target_properties(${name} PROPERTIES UNITY_BUILD_MODE GROUP)
    return()
  endif()

  add_library(${name} INTERFACE)
  target_link_libraries(${name} INTERFACE kindred_rooms ${ARG_DEPENDS})
  set(libraries ${ARG_DEPENDS})
  list(FILTER libraries EXCLUDE REGEX "^kindred_")
  set(share store)
  if(KINDRED_BUILD_MEMORY_MIB LESS 5000)
    set(share ${name})
  elseif(CMAKE_CURRENT_SOURCE_DIR MATCHES "/server/[^/]+$")
    set(share server)
  endif()
  foreach(heat CATCHING HOT WARM COLD)
    if(ARG_${heat})
      string(TOLOWER kindred_${heat} part)
      target_sources(${part} PRIVATE ${ARG_${heat}})
      target_link_libraries(${part} PRIVATE ${libraries})
      set(group all)
      if(heat MATCHES "WARM|COLD")
        set(group ${share})
      endif()
      set_source_files_properties(${ARG_${heat}} TARGET_DIRECTORY ${part} PROPERTIES UNITY_GROUP ${group})
    endif()
  endforeach()
endfunction()
