"""Runs the StatefulSet of a manifest as Kubernetes would, with its arguments, volumes, probes and hook."""

import contextlib
import http.client
import re
import signal

import yaml
from deploy.containers import Container, Network, volume
from harness.process import ServerFailed
from harness.wait import wait_until

NAMESPACE = "shop"
PASSWORD = "the password of the tests"
SECRET = {"password": PASSWORD + "\n", "cluster-secret": "the cluster secret of the tests\n"}
ZONE_LABEL = "topology.kubernetes.io/zone"
READY_TIMEOUT_S = 120


class Pod(Container):
    """A pod with one container. `volumes` maps names to directories, and `secrets` maps names to {key: text}."""

    def __init__(self, name, address, spec, volumes, secrets, zone):
        self._grace_s = spec["terminationGracePeriodSeconds"]
        self._container, = spec["containers"]
        fields = {"metadata.name": name, "metadata.namespace": NAMESPACE, "status.podIP": address,
                  f"metadata.labels['{ZONE_LABEL}']": zone}
        environment = dict(self._variables(fields, secrets))
        arguments = [re.sub(r"\$\((\w+)\)", lambda match: environment[match[1]], word) for word in self._container["args"]]
        mounts = [(volumes[mount["name"]], mount["mountPath"], mount.get("readOnly"))
                  for mount in self._container["volumeMounts"]]
        super().__init__(name, address, arguments, environment, mounts)

    def _variables(self, fields, secrets):
        for variable in self._container["env"]:
            match variable:
                case {"value": value}:
                    yield variable["name"], value
                case {"valueFrom": {"fieldRef": field}}:
                    yield variable["name"], fields[field["fieldPath"]]
                case {"valueFrom": {"secretKeyRef": {"name": secret, "key": key}}} if key in secrets[secret]:
                    yield variable["name"], secrets[secret][key]

    def passes(self, probe_name):
        if not self.alive():
            raise ServerFailed(f"{self.name} {self.condition()}")
        probe = self._container[probe_name]
        port = next(port["containerPort"] for port in self._container["ports"] if port["name"] == probe["httpGet"]["port"])
        with contextlib.closing(http.client.HTTPConnection(self.address, port, probe["timeoutSeconds"])) as connection:
            try:
                connection.request("GET", probe["httpGet"]["path"])
                return connection.getresponse().status == 200
            except OSError:
                return False

    def wait_for(self, probe_name):
        """Probes more often than Kubernetes does, so that a premature success has consequences."""
        wait_until(lambda: self.passes(probe_name), READY_TIMEOUT_S, f"{self.name} passes its {probe_name}")

    def wait_ready(self):
        for probe_name in ("startupProbe", "livenessProbe", "readinessProbe"):
            self.wait_for(probe_name)

    def pre_stop(self):
        done = self.execute(*self._container["lifecycle"]["preStop"]["exec"]["command"])
        if done.returncode != 0:
            raise ServerFailed(f"the preStop hook of {self.name} failed: {done.stdout}")

    def terminate(self):
        self.send_signal(signal.SIGTERM)
        if self.wait_for_exit(self._grace_s) != 0:
            raise ServerFailed(f"{self.name} {self.condition()}")


class StatefulSet:
    """Starts the manifest's pods, and waits until they are ready. `pods` maps ordinals to pods.

    `zones` maps the names of pods to their zone labels.
    """

    def __init__(self, manifest, zones=None, **secrets):
        self.zones = zones or {}
        self.pods = {}
        self.secrets = {"kindred": dict(SECRET), **secrets}
        self.apply(manifest)
        self._network = Network(f"{self._spec['serviceName']}.{NAMESPACE}.svc.cluster.local")
        for ordinal in range(self._spec["replicas"]):
            self.create(ordinal)
        self.wait_ready()

    def apply(self, manifest):
        """Sets the manifest for pods that are created from now on."""
        objects = {item["kind"]: item for item in yaml.safe_load_all(manifest) if item}
        self._spec, self._config = objects["StatefulSet"]["spec"], objects["ConfigMap"]["data"]

    def create(self, ordinal, address=None):
        """Starts a pod on the volumes of its predecessor, by default at a new address."""
        name, spec = f"kindred-{ordinal}", self._spec["template"]["spec"]
        claims = [claim["metadata"]["name"] for claim in self._spec["volumeClaimTemplates"]]
        volumes = {claim: volume(f"{claim}-{name}") for claim in claims}
        for folder in volumes.values():
            (folder / "lost+found").mkdir(mode=0o700, exist_ok=True)  # An ext4 volume has this directory.
        for source in spec["volumes"]:
            files = self._config if "configMap" in source else self.secrets[source["secret"]["secretName"]]
            volumes[source["name"]] = volume(f"{source['name']}-{name}", files)
        pod = self.pods[ordinal] = Pod(name, self._network.attach(address), spec, volumes, self.secrets,
                                       self.zones.get(name, ""))
        pod.start()
        return pod

    def remove(self, ordinal):
        """Waits for a pod to exit, and releases its address."""
        pod = self.pods.pop(ordinal)
        pod.wait_for_exit()
        self._network.detach(pod.address)

    def wait_ready(self):
        for pod in self.pods.values():
            pod.wait_ready()
