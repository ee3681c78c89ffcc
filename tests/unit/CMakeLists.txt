# Each module has one test program: tests/unit/<module>/CMakeLists.txt.
file(GLOB names RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list_file ${names})
  get_filename_component(name ${list_file} DIRECTORY)
  add_subdirectory(${name})
endforeach()
