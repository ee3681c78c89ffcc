kindred_test(types_test NO_UNITY staged_key_test.cc DEPENDS kindred_types)
