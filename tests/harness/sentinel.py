"""Finds the node to which Sentinel clients are directed."""

from harness.clients import connect
from harness.wait import wait_until


def named_port(node, name="mymaster"):
    address = connect(node).execute_command("SENTINEL GET-MASTER-ADDR-BY-NAME", name)
    return address and address[1]


def agreed_entry_node(nodes, askers=None):
    """Waits until all askers name the same one of `nodes`, and returns it."""
    def agreed():
        ports = {named_port(node) for node in askers or nodes}
        return next((node for node in nodes if ports == {node.port}), None)

    return wait_until(agreed, 30, "the nodes agree on a master")
