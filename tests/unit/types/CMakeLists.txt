kindred_test(types_test NO_UNITY redis_commands.cc staged_key_test.cc DEPENDS kindred_commands)
