# libFuzzer programs: one folder for each decoder and its corpus. Run them with `./kindred fuzz`.
# Other builds only compile them, so that a change to a decoder's interface is noticed at once.
add_custom_target(fuzzers)

# kindred_fuzzer(NAME SOURCES ... DEPENDS ...): tests/fuzz/<folder>/corpus is its seed corpus.
function(kindred_fuzzer name)
  cmake_parse_arguments(ARG "" "" "SOURCES;DEPENDS" ${ARGN})
  if(KINDRED_FUZZ)
    add_executable(${name} ${ARG_SOURCES})
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    target_compile_options(${name} PRIVATE -fsanitize=fuzzer)
  else()
    add_library(${name} OBJECT ${ARG_SOURCES})
    target_compile_options(${name} PRIVATE -O0)
  endif()
  target_link_libraries(${name} PRIVATE ${ARG_DEPENDS})
endfunction()

file(GLOB decoders ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list_file ${decoders})
  get_filename_component(folder ${list_file} DIRECTORY)
  add_subdirectory(${folder})
  get_property(programs DIRECTORY ${folder} PROPERTY BUILDSYSTEM_TARGETS)
  foreach(program ${programs})
    get_target_property(kind ${program} TYPE)
    if(kind STREQUAL EXECUTABLE)
      add_dependencies(fuzzers ${program})
      # ./kindred fuzz reads the list: program, and the folder whose corpus it uses.
      file(RELATIVE_PATH name ${CMAKE_CURRENT_SOURCE_DIR} ${folder})
      string(APPEND listing "${program} ${name}\n")
    endif()
  endforeach()
endforeach()
file(WRITE ${CMAKE_BINARY_DIR}/fuzzers.txt "${listing}")
