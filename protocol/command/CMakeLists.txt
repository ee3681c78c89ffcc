# The command table's entries are defined next to their handlers in server/commands.
kindred_room(kindred_command
  HOT command_table.cc
  WARM command_spec.cc key_access.cc keyspace_events.cc
  COLD docs_page.cc errors.cc introspection.cc missing_commands.cc syntax.cc
  DEPENDS kindred_resp kindred_commands)
