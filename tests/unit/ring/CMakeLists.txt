kindred_test(ring_test OPTIMISED
  SOURCES slot_test.cc ring_test.cc share_test.cc claim_test.cc claim_property_test.cc
          fewest_moves.cc tokens_test.cc walk_test.cc
  DEPENDS kindred_ring)
