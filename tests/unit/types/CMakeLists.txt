kindred_test(types_test NO_UNITY counter_test.cc redis_commands.cc staged_key_test.cc
  DEPENDS kindred_calls kindred_commands)
