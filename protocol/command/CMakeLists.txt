# The table's rows stand with the commands themselves.
kindred_room(kindred_command
  WARM command_spec.cc command_table.cc key_access.cc keyspace_events.cc
  COLD docs_page.cc errors.cc introspection.cc missing_commands.cc syntax.cc
  DEPENDS kindred_resp kindred_commands)
