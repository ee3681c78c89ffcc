# How the server's rooms are compiled: each as a library, or all of them joined in six parts.
# docs/design/build.md has the reasons and the times.

if(KINDRED_JOIN_ROOMS)
  # Hot first: of the copies of an inline function the linker keeps the first.
  set(KINDRED_PARTS kindred_catching kindred_hot kindred_warm kindred_cold)
  foreach(part ${KINDRED_PARTS})
    add_library(${part} OBJECT)
    target_include_directories(${part} PRIVATE ${PROJECT_SOURCE_DIR})
    set_target_properties(${part} PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
  endforeach()
  # Two queues that take about as long, so that two cores end together. A part takes up to 2 GiB.
  cmake_host_system_information(RESULT cores QUERY NUMBER_OF_LOGICAL_CORES)
  cmake_host_system_information(RESULT KINDRED_MEMORY_MIB QUERY TOTAL_PHYSICAL_MEMORY)
  set(depth 1)
  if(cores GREATER 2 AND KINDRED_MEMORY_MIB GREATER 12000)
    set(depth 3)
  endif()
  set_property(GLOBAL APPEND PROPERTY JOB_POOLS first=${depth} second=${depth})
  set_target_properties(kindred_catching kindred_warm PROPERTIES JOB_POOL_COMPILE first)
  set_target_properties(kindred_hot kindred_cold PROPERTIES JOB_POOL_COMPILE second)

  add_library(kindred_rooms STATIC)
  target_link_libraries(kindred_rooms PRIVATE ${KINDRED_PARTS})
  target_include_directories(kindred_rooms INTERFACE ${PROJECT_SOURCE_DIR})

  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_BUILD_TYPE STREQUAL "Release")
    # A request goes through some hundred small functions, and calling one costs as much as what many of them do.
    # So more of them are inlined. Loops are short, and not worth vectors.
    set(hot_options -fomit-frame-pointer
      # Else GCC takes what lies behind ten branches for rare, and compiles it for size: most of a flat function.
      --param=hot-bb-frequency-fraction=1000000000)
    foreach(part ${KINDRED_PARTS})
      target_compile_options(${part} PRIVATE --param=ggc-min-heapsize=1400000)
    endforeach()
    target_compile_options(kindred_catching PRIVATE ${hot_options})
    target_compile_options(kindred_hot PRIVATE ${hot_options} -fno-exceptions)
    target_compile_options(kindred_warm PRIVATE -fno-exceptions)
    target_compile_options(kindred_cold PRIVATE -O1 -fno-exceptions)
  endif()
endif()

# kindred_room(NAME [HOT sources] [WARM sources] [COLD sources] DEPENDS targets): a room of the server.
#   HOT   what a plain GET or SET passes
#   WARM  what other requests for keys pass; take this when in doubt
#   COLD  start and stop, membership, administration
# Sources are joined, so the names that one has for itself must differ from those of the others.
function(kindred_room name)
  cmake_parse_arguments(ARG "" "" "CATCHING;HOT;WARM;COLD;DEPENDS" ${ARGN})
  if(NOT KINDRED_JOIN_ROOMS)
    kindred_library(${name} SOURCES ${ARG_CATCHING} ${ARG_HOT} ${ARG_WARM} ${ARG_COLD} DEPENDS ${ARG_DEPENDS})
    # Hot sources stay among themselves: what is compiled flat there would take in all the rest.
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
  set(half store)
  if(CMAKE_CURRENT_SOURCE_DIR MATCHES "/server/[^/]+$")
    set(half server)
  endif()
  foreach(heat CATCHING HOT WARM COLD)
    if(ARG_${heat})
      string(TOLOWER kindred_${heat} part)
      target_sources(${part} PRIVATE ${ARG_${heat}})
      target_link_libraries(${part} PRIVATE ${libraries})
      set(group all)
      if(heat MATCHES "WARM|COLD")
        set(group ${half})
      endif()
      set_source_files_properties(${ARG_${heat}} TARGET_DIRECTORY ${part} PROPERTIES UNITY_GROUP ${group})
    endif()
  endforeach()
endfunction()
