kindred_room(kindred_large_values
  WARM large_values.cc value_files.cc
  DEPENDS kindred_plugin_sdk Threads::Threads)
