kindred_test(causal_test OPTIMISED
  SOURCES clock_test.cc context_test.cc merge_laws_test.cc small_worlds_test.cc state_test.cc
          value_test.cc write_test.cc
  APART write_test.cc
  DEPENDS kindred_causal)
