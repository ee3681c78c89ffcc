kindred_test(session_test DEPENDS kindred_session NO_UNITY scripts_test.cc)
