kindred_library(kindred_replica HOT SOURCES fetches.cc late_writes.cc look_replica.cc look_turns.cc replica.cc tree_answers.cc proposals.cc proposal_records.cc
  catch_ups.cc difference_answers.cc
  DEPENDS kindred_core)
