kindred_library(kindred_replica HOT SOURCES fetches.cc late_writes.cc look_replica.cc look_turns.cc replica.cc tree_answers.cc proposals.cc proposal_records.cc DEPENDS kindred_core)
