kindred_test(server_node_test DEPENDS kindred_node LABELS threads)
