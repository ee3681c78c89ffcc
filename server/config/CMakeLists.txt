kindred_room(kindred_config
  COLD directive_views.cc directives.cc fixed_directives.cc limit_directives.cc load.cc machine_memory.cc rewrite.cc
       value_text.cc
  DEPENDS kindred_access kindred_command kindred_io kindred_keyspace kindred_resp)
