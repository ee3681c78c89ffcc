# Each module has one test program: tests/unit/<module>/CMakeLists.txt.
file(GLOB rooms RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list_file ${rooms})
  get_filename_component(room ${list_file} DIRECTORY)
  add_subdirectory(${room})
endforeach()
