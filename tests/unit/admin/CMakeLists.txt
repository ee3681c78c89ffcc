kindred_test(admin_test DEPENDS kindred_node)
