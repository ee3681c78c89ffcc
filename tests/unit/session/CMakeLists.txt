kindred_test(session_test
  SOURCES acl_test.cc cluster_commands_test.cc connection_test.cc diagnosis_test.cc dynamo_test.cc errors_test.cc flow_test.cc functions_test.cc keyspace_commands_test.cc
          like_redis_keys_test.cc like_redis_streams_test.cc like_redis_test.cc limits_test.cc moves_test.cc notifications_test.cc pubsub_test.cc redis_process.cc ring_commands_test.cc scan_test.cc
          components_test.cc together_advisor_test.cc tracking_test.cc transaction_test.cc watch_test.cc
  DEPENDS kindred_session)
# This is a separate program because the bug bank also builds it.
kindred_test(scripts_test SOURCES scripts_test.cc DEPENDS kindred_session)
