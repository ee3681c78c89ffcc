"""Checks the deployment files with their own tools. A test is skipped if its tools are not on PATH."""

import base64
import contextlib
import http.client
import json
import os
import shutil
import signal
import ssl
import unittest

import yaml
from deploy import manifest
from deploy.containers import GATEWAY, SCRATCH, Container, Network, isolated, run, volume
from deploy.load import Load, connect
from deploy.manifest import CHART, ROOT
from deploy.pods import PASSWORD, ZONE_LABEL, StatefulSet
from deploy.tools import needs, output
from harness.packages import succeeds
from harness.process import Process
from harness.wait import wait_until

ALL_OPTIONS = ",".join("""
    replicaCount=5 auth.existingSecret=own tls.existingSecret=tls backup.existingClaim=shared antiAffinity=preferred
    persistence.storageClass=fast service.type=NodePort service.annotations.a=b podLabels.a=b podAnnotations.a=b
    networkPolicy.allowFrom[0].podSelector.matchLabels.a=b nodeSelector.a=b tolerations[0].operator=Exists
    priorityClassName=high serviceAccountName=own imagePullSecrets[0].name=pull updateStrategy=OnDelete
    zoneLabel= extraArgs={--zone,a} extraEnv[0].name=A extraVolumes[0].name=more extraVolumeMounts[0].name=more
    extraVolumeMounts[0].mountPath=/more sidecars[0].name=copy sidecars[0].image=rclone""".split())
MONITOR = "serviceMonitor.enabled=true,serviceMonitor.existingSecret=metrics,serviceMonitor.labels.release=prometheus"


def members(pod):
    rows = (dict(zip(row[::2], row[1::2])) for row in connect(pod).execute_command("RING", "MEMBERS"))
    return {row["node"]: row for row in rows}


def self_signed():
    """Returns the files of a TLS Secret."""
    pem = output(*"openssl req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=kindred".split())
    return dict.fromkeys(("tls.crt", "tls.key", "ca.crt"), pem)


def monitored_port(text):
    """Returns the manifest's ServiceMonitor and the port that it scrapes."""
    objects = list(yaml.safe_load_all(text))
    monitor, = (item for item in objects if item["kind"] == "ServiceMonitor")
    endpoint, = monitor["spec"]["endpoints"]
    port, = (port["port"] for item in objects if item["kind"] == "Service"
             if monitor["spec"]["selector"]["matchLabels"].items() <= item["metadata"]["labels"].items()
             for port in item["spec"]["ports"] if port["name"] == endpoint["port"])
    return monitor, port


def fetch(pod, port, path, login, secure=lambda link: link):
    with contextlib.closing(http.client.HTTPConnection(pod.address, port, 30)) as connection:
        connection.connect()
        connection.sock = secure(connection.sock)
        connection.request("GET", path, headers={"Authorization": b"Basic " + base64.b64encode(login.encode())})
        return connection.getresponse().read().decode()


class FilesTest(unittest.TestCase):
    @needs("docker-compose")
    def test_the_compose_file_is_valid(self):
        output("docker-compose", "--file", ROOT / "conf/compose.yaml", "config")

    @needs("helm")
    def test_the_chart_is_valid_and_yields_the_manifest(self):
        output("helm", "lint", "--strict", CHART)
        output("helm", "lint", "--strict", CHART, "--set", ALL_OPTIONS, "--set", MONITOR)
        self.assertEqual(list(yaml.safe_load_all(manifest.render())), list(yaml.safe_load_all(manifest.PATH.read_text())))

    @needs("helm")
    def test_the_template_is_stable_and_holds_no_secret(self):
        text = output("helm", "template", "kindred", CHART)
        self.assertEqual(output("helm", "template", "kindred", CHART), text)
        objects = list(yaml.safe_load_all(text))
        self.assertNotIn("Secret", [item["kind"] for item in objects])
        hooks = {item["kind"]: item["metadata"]["annotations"].get("helm.sh/hook-weight") for item in objects
                 if "helm.sh/hook" in item["metadata"].get("annotations", {})}
        self.assertEqual(hooks, {"ServiceAccount": None, "Role": None, "RoleBinding": None, "Job": "1"})

    @needs("helm")
    def test_mistaken_values_are_refused(self):
        for setting in ("replicas=5", "replicaCount=0", "persistence.size=20GB", "antiAffinity=hard"):
            self.assertIn("schema", output("helm", "template", CHART, "--set", setting, fails=True))
        self.assertIn("needs a login", output("helm", "template", CHART, "--set=serviceMonitor.enabled=true", fails=True))


@needs("helm")
class PodsTest(unittest.TestCase):
    @isolated
    def test_scaling_up_and_down_under_load(self):
        cluster = StatefulSet(manifest.render())
        load, admin = Load(cluster.pods.values()), connect(cluster.pods[0])
        load.visit_all_counters()
        cluster.apply(manifest.render("replicaCount=4"))
        added = cluster.create(3)
        added.wait_ready()
        self.assertEqual(len(admin.execute_command("RING", "MEMBERS")), 4)
        wait_until(lambda: not admin.execute_command("RING", "TRANSFERS"), 120, "the new node has its data")
        admin.execute_command("RING", "LEAVE", added.name, "NOW")
        self.assertEqual(added.wait_for_exit(120), 0)
        added.start()  # Kubernetes restarts a container that exits.
        added.wait_for("livenessProbe")
        load.visit_all_counters()
        self.assertFalse(added.passes("readinessProbe"))
        self.assertEqual(len(admin.execute_command("RING", "MEMBERS")), 3)
        added.pre_stop()
        added.terminate()
        load.verify(cluster.pods[0])

    @isolated
    def test_a_pod_that_lost_its_volume_is_ready_only_when_another_may_fail(self):
        cluster = StatefulSet(manifest.render())
        load = Load([cluster.pods[0]])
        for ordinal in (1, 2):
            load.visit_all_counters()
            cluster.pods[ordinal].send_signal(signal.SIGKILL)
            cluster.remove(ordinal)
            load.visit_all_counters()
            shutil.rmtree(volume(f"data-kindred-{ordinal}"))
            cluster.create(ordinal).wait_ready()
        load.verify(cluster.pods[2])
        self.assertEqual(len(connect(cluster.pods[0]).execute_command("RING", "MEMBERS")), 3)

    @isolated
    def test_rotating_the_cluster_secret_under_load(self):
        cluster = StatefulSet(manifest.render("shutdown.delaySeconds=0"))
        load, secret = Load(cluster.pods.values()), cluster.secrets["kindred"]
        for alternate in (secret["cluster-secret"], ""):
            secret.update({"cluster-secret": "the next cluster secret", "cluster-secret-alternate": alternate})
            load.replace_one_by_one(cluster)
        load.verify(cluster.pods[0])

    @isolated
    def test_the_probes_and_the_hook_work_with_tls(self):
        cluster = StatefulSet(manifest.render("tls.existingSecret=tls", "tls.authClients=true"), tls=self_signed())
        replies = [pod.execute("kindred-cli", "INCR", "visits").stdout for pod in cluster.pods.values()]
        self.assertEqual(replies, ["1\n", "2\n", "3\n"])
        cluster.pods[0].pre_stop()

    @isolated
    def test_turning_on_tls_pod_by_pod(self):
        cluster = StatefulSet(manifest.render("shutdown.delaySeconds=0"), tls=self_signed())
        counts = []
        for peers in ("optional", "required"):
            cluster.apply(manifest.render("shutdown.delaySeconds=0", "tls.existingSecret=tls", f"tls.peers={peers}"))
            for ordinal, old in sorted(cluster.pods.items(), reverse=True):
                old.pre_stop()
                old.terminate()
                cluster.remove(ordinal)
                cluster.create(ordinal).wait_ready()
                counts += [pod.execute("kindred-cli", "INCR", "visits").stdout for pod in cluster.pods.values()]
        self.assertEqual(counts, [f"{count}\n" for count in range(1, 19)])
        self.assertEqual(cluster.pods[0].execute("kindred-cli", "CONFIG", "GET", "tls-peers").stdout, "tls-peers\nyes\n")

    @isolated
    def test_the_service_monitor_uses_tls_if_clients_do(self):
        text = manifest.render(MONITOR, "replicaCount=1", "tls.existingSecret=tls", "serviceMonitor.serverName=kindred")
        monitor, port = monitored_port(text)
        endpoint, = monitor["spec"]["endpoints"]
        self.assertEqual(endpoint["scheme"], "https")
        policy, = (item for item in yaml.safe_load_all(text) if item["kind"] == "NetworkPolicy")
        self.assertIn({"port": port}, policy["spec"]["ingress"][1]["ports"])
        cluster = StatefulSet(text, tls=self_signed())
        source, name = endpoint["tlsConfig"]["ca"]["secret"], endpoint["tlsConfig"]["serverName"]
        context = ssl.create_default_context(cadata=cluster.secrets[source["name"]][source["key"]])
        self.assertIn("kindred_ready 1", fetch(cluster.pods[0], port, endpoint["path"], f"default:{PASSWORD}",
                                               lambda link: context.wrap_socket(link, server_hostname=name)))

    @isolated
    def test_the_service_monitor_leads_to_the_metrics_of_every_pod(self):
        text = manifest.render(MONITOR)
        monitor, port = monitored_port(text)
        self.assertEqual(monitor["metadata"]["labels"]["release"], "prometheus")
        endpoint, = monitor["spec"]["endpoints"]
        cluster = StatefulSet(text, metrics={"username": "metrics", "password": "a-long-password"})
        sources = (endpoint["basicAuth"][field] for field in ("username", "password"))
        login = ":".join(cluster.secrets[source["name"]][source["key"]] for source in sources)
        self.assertNotIn("kindred_ready", fetch(cluster.pods[0], port, endpoint["path"], login))
        self.assertEqual(cluster.pods[0].execute(*"kindred-cli ACL SETUSER metrics on >a-long-password +info".split()).stdout,
                         "OK\n")
        for pod in cluster.pods.values():
            wait_until(lambda: "kindred_ready 1" in fetch(pod, port, endpoint["path"], login), 30, f"{pod.name} has metrics")

    @isolated
    def test_a_single_pod_takes_a_backup_and_stops(self):
        pod = StatefulSet(manifest.render("replicaCount=1", "backup.intervalSeconds=0")).pods[0]
        connect(pod).execute_command("RING", "BACKUP", "monday")
        verified = pod.execute("kindred-entrypoint", "--verify-backup", "/var/backups/kindred/monday")
        self.assertEqual(verified.returncode, 0, verified.stdout)
        self.assertEqual(members(pod)[pod.name]["zone"], "default")
        self.assertNotIn("lost+found", pod.log())
        pod.pre_stop()
        pod.terminate()


def start(program, options=""):
    Process(program, [program, *options.split()], SCRATCH / program).start()


def start_api_server():
    key, tokens = SCRATCH / "key", SCRATCH / "tokens"
    run(f"openssl genrsa -out {key}")
    tokens.write_text('token,admin,1,"system:masters"\n')
    os.environ.update(KUBECONFIG=str(SCRATCH / "kubeconfig"), HOME=str(SCRATCH))
    for setting in ("set-cluster test --server=https://127.0.0.1:6443 --insecure-skip-tls-verify",
                    "set-credentials test --token=token", "set-context test --cluster=test --user=test", "use-context test"):
        output("kubectl", "config", *setting.split())
    start("etcd")
    start("kube-apiserver", f"""--etcd-servers=http://127.0.0.1:2379 --advertise-address={GATEWAY} --cert-dir=.
        --token-auth-file={tokens} --service-account-issuer=https://test --service-account-key-file={key}
        --service-account-signing-key-file={key} --feature-gates=PodTopologyLabelsAdmission=true
        --disable-admission-plugins=TaintNodesByCondition --authorization-mode=RBAC""")
    wait_until(lambda: succeeds("kubectl", "get", "namespace", "default"), 180, "the API server answers")


def start_control_plane():
    """Starts Kubernetes without kubelets, so pods are created and scheduled but do not run."""
    start_api_server()
    config = os.environ["KUBECONFIG"]
    start("kube-controller-manager", f"""--kubeconfig={config} --leader-elect=false --secure-port=0
        --controllers=statefulset,serviceaccount,persistentvolume-binder""")
    start("kube-scheduler", f"--kubeconfig={config} --leader-elect=false --secure-port=0")


def add_machine(name, zone):
    """Registers a machine, and a volume that any pod may claim."""
    metadata = {"name": name, "labels": {"kubernetes.io/hostname": name, ZONE_LABEL: zone}}
    machine = {"kind": "Node", "metadata": metadata, "status": {"capacity": {"cpu": "4", "memory": "8Gi", "pods": "10"}}}
    disk = {"kind": "PersistentVolume", "metadata": {"name": name},
            "spec": {"capacity": {"storage": "20Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/data"}}}
    output("kubectl", "create", "--filename=-", input=yaml.dump_all({"apiVersion": "v1", **item} for item in (machine, disk)))


def get(*names):
    return json.loads(output("kubectl", "get", "--output=json", *names))


@needs("helm", "etcd", "kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
class KubernetesTest(unittest.TestCase):
    def scale(self, count):
        """Returns the parts of the release that scaling must not change."""
        output("helm", "upgrade", "--install", "kindred", CHART, f"--set=replicaCount={count}")
        wait_until(lambda: len(get("pods")["items"]) == count, 120, f"there are {count} pods")
        return get("secret/kindred")["data"], get("statefulset/kindred")["spec"]["template"]

    def set_ready(self, pod, ready):
        status = {"status": {"conditions": [{"type": "Ready", "status": str(ready)}]}}
        output("kubectl", "patch", "pod", pod, "--subresource=status", "--patch", json.dumps(status))

    @isolated
    def test_nodes_take_the_zones_of_their_machines_and_survive_the_loss_of_one(self):
        start_control_plane()
        machines = {"a1": "west-a", "a2": "west-a", "b1": "west-b", "c1": "west-c"}
        for name, zone in machines.items():
            add_machine(name, zone)
        output("helm", "install", "kindred", CHART, "--set=replicaCount=4,backup.enabled=false")
        wait_until(lambda: {pod["spec"].get("nodeName") for pod in get("pods")["items"]} == set(machines), 120,
                   "every machine has a pod")
        pods = {pod["metadata"]["name"]: pod for pod in get("pods")["items"]}
        cluster = StatefulSet(output("helm", "get", "manifest", "kindred"),
                              zones={name: pod["metadata"]["labels"][ZONE_LABEL] for name, pod in pods.items()})
        zones = {name: member["zone"] for name, member in members(cluster.pods[0]).items()}
        self.assertEqual(zones, {name: machines[pod["spec"]["nodeName"]] for name, pod in pods.items()})

        survivors = [pod for pod in cluster.pods.values() if zones[pod.name] != "west-a"]
        load = Load(survivors)
        load.visit_all_counters()
        for pod in set(cluster.pods.values()) - set(survivors):
            pod.send_signal(signal.SIGKILL)
        load.visit_all_counters()
        load.verify(survivors[0])

    @isolated
    def test_tls_between_nodes_is_optional_while_a_pod_lacks_it(self):
        start_api_server()
        output("kubectl", "create", "serviceaccount", "default")

        def render(*settings):
            text = output("helm", "template", "kindred", CHART, "--dry-run=server", *settings)
            return {item["kind"]: item for item in yaml.safe_load_all(text)}

        def add_pod(name, objects):
            spec = objects["StatefulSet"]["spec"]
            claims = [{"name": claim["metadata"]["name"], "emptyDir": {}} for claim in spec["volumeClaimTemplates"]]
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name},
                   "spec": {**spec["template"]["spec"], "volumes": spec["template"]["spec"]["volumes"] + claims}}
            output("kubectl", "create", "--filename=-", input=json.dumps(pod))

        def check(mode, *settings):
            objects = render("--set=tls.existingSecret=tls", *settings)
            self.assertIn(f"tls-peers {mode}\n", objects["ConfigMap"]["data"]["kindred.conf"])
            return objects

        add_pod("kindred-2", check("yes"))
        check("yes")
        add_pod("kindred-1", render())
        check("optional")
        check("yes", "--set=tls.peers=required")

    @isolated
    def test_the_job_of_the_template_creates_the_secret_once(self):
        start_api_server()
        output("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        address = Network("job").attach()

        def sync():
            """Applies the template, and runs its Job as a kubelet would."""
            output("kubectl", "apply", "--filename=-", input=output("helm", "template", "kindred", CHART))
            spec = get("job/kindred-secret")["spec"]["template"]["spec"]
            pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "job"}, "spec": spec}
            output("kubectl", "create", "--dry-run=server", "--filename=-", input=json.dumps(pod))
            account = volume("account", {"token": output("kubectl", "create", "token", spec["serviceAccountName"]),
                                         "ca.crt": (SCRATCH / "kube-apiserver/apiserver.crt").read_text(),
                                         "namespace": "default"})
            job = Container("job", address, [], {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": "6443"},
                            [(account, "/var/run/secrets/kubernetes.io/serviceaccount", True)])
            done = job.execute(*spec["containers"][0]["command"])
            self.assertEqual(done.returncode, 0, done.stdout)
            return job, {key: base64.b64decode(text).decode() for key, text in get("secret/kindred")["data"].items()}

        _, first = sync()
        self.assertEqual({key: len(bytes.fromhex(text)) for key, text in first.items()},
                         {"password": 16, "cluster-secret": 32})
        self.assertEqual(sync()[1], first)
        output("kubectl", "delete", "secret/kindred")
        job, second = sync()
        self.assertEqual(first.items() & second.items(), set())
        refused = job.execute("kindred-create-secret", "Not_A_Name")
        self.assertEqual((refused.returncode, "auth.existingSecret" in refused.stdout), (1, True), refused.stdout)

    @isolated
    def test_the_release_installs_and_scales_in_a_restricted_namespace(self):
        start_control_plane()
        other = SCRATCH / "other.yaml"
        for text in (manifest.PATH.read_text(), manifest.render(ALL_OPTIONS), manifest.render("backup.enabled=false")):
            other.write_text(text)
            output("kubectl", "create", "--dry-run=server", "--validate=strict", "--filename", other)
        output("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        installed = self.scale(3)
        self.assertEqual(self.scale(4), installed)
        self.set_ready("kindred-3", True)
        self.assertIn("RING LEAVE kindred-3", output("helm", "upgrade", "kindred", CHART, "--set=replicaCount=3", fails=True))
        self.set_ready("kindred-3", False)
        self.assertEqual(self.scale(3), installed)
        output("helm", "uninstall", "kindred")
        self.assertEqual(get("secret/kindred")["data"], installed[0])
