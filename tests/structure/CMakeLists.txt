# Checks of the source tree. They need no build, and run once, not under each sanitizer.
foreach(check structure structure_self)
  add_test(NAME ${check}_test COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/${check}_test.py)
  set_tests_properties(${check}_test PROPERTIES LABELS tree TIMEOUT 60)
endforeach()
