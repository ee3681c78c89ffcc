"""The alert rules and the Grafana dashboard of conf/, evaluated by Prometheus."""

import contextlib
import json
import pathlib
import re
import subprocess
import tempfile
import unittest
import urllib.parse
import urllib.request
import uuid

import redis
import yaml
from harness.cluster import ROOT, Cluster
from harness.process import Process, free_port
from harness.wait import wait_until

TIMEOUT_S = 60
RULES_FILE = ROOT / "conf" / "prometheus-alerts.yml"
RULES = yaml.safe_load(RULES_FILE.read_text())["groups"][0]["rules"]
DASHBOARD = json.loads((ROOT / "conf" / "grafana-dashboard.json").read_text())
VARIABLES = {"$job": "kindred-admin", "$instance": ".*", "$__rate_interval": "1m"}
# These alerts depend on the machine that runs the tests.
MACHINE_ALERTS = {"KindredDiskAlmostFull", "KindredHighLatency"}

# Each series has a healthy and a faulty course, written as "start+increase per minute".
SERIES = {
    "up": ("1+0", "0+0"),
    "kindred_members_down": ("0+0", "1+0"),
    "kindred_partitions_unavailable": ("0+0", "3+0"),
    "kindred_ready": ("1+0", "0+0"),
    "kindred_commands_processed_total": ("0+10000", "0+10000"),
    "kindred_quorum_failures_total": ("0+1", "0+20"),
    "kindred_overload_refusals_total": ("5+0", "5+1"),
    'kindred_command_duration_seconds_bucket command="get",le="0.1"': ("0+100", "0+90"),
    'kindred_command_duration_seconds_bucket command="get",le="1"': ("0+100", "0+100"),
    'kindred_command_duration_seconds_bucket command="get",le="+Inf"': ("0+100", "0+100"),
    'kindred_command_duration_seconds_bucket command="blpop",le="+Inf"': ("0+100", "0+0"),
    "kindred_clients_connected": ("80+0", "95+0"),
    "kindred_clients_max": ("100+0", "100+0"),
    "kindred_storage_in_trouble": ("0+0", "1+0"),
    "kindred_disk_free_bytes": ("20+0", "12+0"),
    "kindred_disk_reserve_bytes": ("5+0", "5+0"),
    "kindred_disk_total_bytes": ("100+0", "100+0"),
    "kindred_checksum_failures_disk_total": ("2+0", "2+0"),
    "kindred_uptime_seconds": ("9000+60", "0+60"),
    "kindred_hints_pending": ("0+0", "7+0"),
    'kindred_datacenter_nodes_up peer_datacenter="west"': ("3+0", "0+0"),
    'kindred_datacenter_lag_seconds peer_datacenter="west"': ("0.1+0", "0+60"),
    'kindred_datacenter_backlog_writes peer_datacenter="west"': ("500+0", "0+100000"),
    "kindred_in_doubt_transactions": ("0+0", "1+0"),
    "kindred_clock_offset_seconds": ("0.1+0", "-2+0"),
    "kindred_maxmemory_bytes": ("100+0", "100+0"),
    "kindred_live_data_bytes": ("101+0", "101+0"),
    "kindred_evicted_keys_total": ("0+10", "0+0"),
    # A node cannot have both cache problems at once, so a label stands for a second one.
    'kindred_evicted_keys_total node="2"': ("0+10", "0+10"),
    'kindred_tombstones node="2"': ("50+0", "50+10"),
    'kindred_reap_waiting_partitions node="2"': ("0+0", "3+0"),
    "kindred_backup_failures_total": ("1+0", "1+1"),
    "kindred_backup_last_success_age_seconds": ("-1+0", "100000+60"),
    "kindred_tls_certificate_expiry_timestamp_seconds": ("1000000+0", "600+0"),
    "kindred_tls_certificate_lifetime_seconds": ("2000000+0", "86400+0"),
    "kindred_tls_files_unusable": ("0+0", "1+0"),
}


def expand(query):
    return re.sub(r"\$\w+", lambda variable: VARIABLES[variable[0]], query)


class AlertsTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="kindred-alerts-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def start_prometheus(self, ports):
        """Uses the shipped files, with short intervals and without the rules' waiting times."""
        config = yaml.safe_load((ROOT / "conf" / "prometheus-admin.yml").read_text())
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "500ms"}
        config["scrape_configs"][0]["static_configs"] = [{"targets": [f"127.0.0.1:{p}" for p in ports]}]
        (self.folder / "config.yml").write_text(yaml.safe_dump(config))
        (self.folder / RULES_FILE.name).write_text(re.sub(r"(?m)^ +for: .*\n", "", RULES_FILE.read_text()))
        self.address = f"127.0.0.1:{free_port()}"
        process = Process("prometheus", [
            "prometheus", f"--config.file={self.folder}/config.yml", f"--web.listen-address={self.address}",
            f"--storage.tsdb.path={self.folder}/series"], self.folder)
        self.addCleanup(process.kill)
        process.start()
        process.wait_for_log("Server is ready", TIMEOUT_S)

    def api(self, path, **parameters):
        url = f"http://{self.address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as reply:
            return json.load(reply)["data"]

    def use_cluster(self):
        """Sends writes, which fail without a quorum or leave a hint, and a command that always fails."""
        for command in (("SET", "key", "text"), ("DPUT", uuid.uuid4().hex, "", "text"), ("INCR", "key")):
            with contextlib.suppress(redis.ResponseError):
                self.client.execute_command(*command)

    def expect_data(self, query):
        def has_data():
            self.use_cluster()
            return any(series["value"][1] != "NaN" for series in self.api("query", query=query)["result"])

        wait_until(has_data, TIMEOUT_S, f"data for {query}")

    def firing(self):
        alerts = self.api("alerts")["alerts"]
        self.assertNotRegex(json.dumps(alerts), "error expanding|<no value>")
        return {alert["labels"]["alertname"] for alert in alerts if alert["state"] == "firing"}

    def expect_alerts(self, *alerts):
        for alert in alerts:
            self.expect_data(f'ALERTS{{alertname="Kindred{alert}", alertstate="firing"}}')

    def check_queries(self):
        for panel in DASHBOARD["panels"]:
            for target in panel.get("targets", []):
                self.expect_data(expand(target["expr"]))
        for variable in DASHBOARD["templating"]["list"]:
            if variable["type"] == "query":
                series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", expand(variable["query"])).groups()
                self.assertTrue(self.api(f"label/{label}/values", **{"match[]": series}))
        for rule in RULES:
            # With `bool`, a comparison has a result whenever its series exist and their labels match.
            self.expect_data(re.sub(r" (==|>=|>|<) ", r" \1 bool ", rule["expr"]))
        for metric in set(re.findall(r"kindred_\w+", json.dumps([RULES, DASHBOARD]))):
            self.expect_data(metric)

    def test_queries_have_data_and_alerts_follow_a_live_cluster(self):
        cluster = Cluster(3, {"storage-engine": "memory", "ring-partitions": 16, "request-timeout-ms": 10000})
        self.addCleanup(cluster.destroy)
        ports = [free_port() for _ in cluster.nodes]
        for node, port in zip(cluster.nodes, ports):
            node.set_option("admin-port", port)
        cluster.start()
        self.client = redis.Redis(port=cluster.ports[0])
        self.start_prometheus(ports)
        self.check_queries()
        wait_until(lambda: self.firing() <= MACHINE_ALERTS, TIMEOUT_S, "a healthy cluster has no alerts")

        cluster.nodes[2].kill()
        self.expect_alerts("NodeUnreachable", "MemberDown", "HintsNotDelivered")
        cluster.nodes[1].kill()
        self.client.config_set("maxclients", 1)
        self.expect_alerts("PartitionsUnavailable", "QuorumFailures", "NodeNotReady", "ConnectionsNearLimit")
        cluster.nodes[0].kill()
        wait_until(lambda: "KindredClusterUnreachable" in self.firing(), TIMEOUT_S, "the last alert")

    def test_every_unmodified_rule_fires_for_a_faulty_cluster_only(self):
        inputs = []
        for series, courses in SERIES.items():
            name, _, labels = series.partition(" ")
            for job, course in zip(("kindred-healthy", "kindred-faulty"), courses):
                inputs.append({"series": f'{name}{{job="{job}",instance="a",{labels}}}', "values": course + "x40"})
        expected = [{"labels": f'{{alertname="{rule["alert"]}",job="kindred-faulty"}}', "value": 1} for rule in RULES]
        check = {"expr": 'count by (alertname, job) (ALERTS{alertstate="firing"})', "eval_time": "35m",
                 "exp_samples": expected}
        path = self.folder / "test.yml"
        path.write_text(yaml.safe_dump({"rule_files": [str(RULES_FILE)], "tests": [
            {"interval": "1m", "input_series": inputs, "promql_expr_test": [check]}]}))
        done = subprocess.run(["promtool", "test", "rules", path], text=True, capture_output=True, timeout=TIMEOUT_S)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
