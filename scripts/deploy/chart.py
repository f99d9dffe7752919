"""Renders the Helm chart with several values, and checks what Kubernetes would get.

Usage: chart.py HELM CHART EARLIER_CHART DIRECTORY KEDA. The manifests are written into the
directory. KEDA is a folder with the source of KEDA.
"""

import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import jsonschema
import yaml

Object = dict[str, Any]
helm, chart, earlier, directory, keda = sys.argv[1:]

STORE = {"to": [{"ipBlock": {"cidr": "192.0.2.10/32"}}], "ports": [{"port": 443}]}
CLIENT = {"podSelector": {"matchLabels": {"team": "a"}}}
POD = {
    "extraArgs": ["--log-format=json"],
    "env": [{"name": "A", "value": "1"}],
    "envFrom": [{"secretRef": {"name": "own"}}],
    "volumes": [{"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}],
    "volumeMounts": [{"name": "shared", "mountPath": "/shared"}],
    "serviceAccountName": "trainer",
    "priorityClassName": "borrowed",
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"operator": "Exists"}],
}
GPUS = {
    "replicas": 4,
    "devices": [f"cuda:{i}" for i in range(16)],
    "resources": {"limits": {"nvidia.com/gpu": 1}},
    "runtimeClassName": "nvidia",
    "allowPrograms": True,
}
ALL = {
    "token": {"existingSecret": "mine", "existingWorkerSecret": "of-workers"},
    "coordinator": POD | {"replicas": 1, "stores": "s3://bucket/jobs", "ringTransport": "grpc"},
    "workers": {"gpu": POD | GPUS},
    "workerEnvFrom": [{"secretRef": {"name": "s3"}}],
    "networkPolicy": {"clients": [CLIENT], "workerEgress": [STORE]},
}


def render(name: str, source: str, values: Object) -> dict[str, Object]:
    """Returns the objects of a release "ringleader", by KIND/NAME without the release's name."""
    command = [helm, "template", "ringleader", source, "--values", "-"]
    text = subprocess.check_output(command, input=yaml.safe_dump(values), text=True)
    Path(directory, name + ".yaml").write_text(text)
    return {
        o["kind"] + "/" + o["metadata"]["name"].removeprefix("ringleader-"): o
        for o in yaml.safe_load_all(text)
        if o
    }


def get_pod(workload: Object) -> Object:
    pod: Object = workload["spec"]["template"]["spec"]
    return pod


def list_secrets(pod: Object, container: Object) -> set[str]:
    """Returns the names of the Secrets that a container mounts."""
    mounted = {m["name"] for m in container["volumeMounts"]}
    volumes = [v for v in pod["volumes"] if v["name"] in mounted]
    return {v["secret"]["secretName"] for v in volumes if "secret" in v}


def list_peers(policy: Object, port: int) -> list[Object]:
    """Returns the peers that a NetworkPolicy admits to a port."""
    return [
        peer
        for rule in policy["spec"]["ingress"]
        if any(p["port"] <= port <= p.get("endPort", p["port"]) for p in rule["ports"])
        for peer in rule["from"]
    ]


def check_monitors(release: dict[str, Object], pool: str) -> None:
    """Checks that the release has the ports and Secrets of monitors.yaml, and admits Prometheus."""
    services, pods = yaml.safe_load_all(Path("deploy/prometheus/monitors.yaml").read_text())
    endpoint = services["spec"]["endpoints"][0]
    ports = {p["name"]: p["port"] for p in release["Service/coordinator"]["spec"]["ports"]}
    coordinator = get_pod(release["StatefulSet/coordinator"])["containers"][0]
    assert f"--http=:{ports[endpoint['port']]}" in coordinator["args"]
    if policy := release.get("NetworkPolicy/coordinators"):
        assert {"namespaceSelector": {}} in list_peers(policy, ports[endpoint["port"]])

    scrape = pods["spec"]["podMetricsEndpoints"][0]
    pattern, taken = scrape["relabelings"][0]["regex"], []
    for worker in get_pod(release[pool])["containers"]:
        (port,) = (p["containerPort"] for p in worker["ports"] if re.fullmatch(pattern, p["name"]))
        assert f"--metrics=:{port}" in worker["args"]
        assert list_peers(release["NetworkPolicy/workers"], port) == [{"namespaceSelector": {}}]
        taken += [p["containerPort"] for p in worker["ports"]]
    assert len(taken) == len(set(taken)), taken

    for ref in endpoint["tlsConfig"]["ca"]["secret"], scrape["authorization"]["credentials"]:
        assert release["Secret/" + ref["name"].removeprefix("ringleader-")]["data"][ref["key"]]


def check_defaults() -> None:
    release = render("default", chart, {})
    check_monitors(release, "Deployment/worker-cpu")
    pod = get_pod(release["Deployment/worker-cpu"])
    assert list_secrets(pod, pod["containers"][0]) == {"ringleader-worker-metrics"}
    assert "--allow-programs" not in pod["containers"][0]["args"]
    assert release["NetworkPolicy/workers"]["spec"]["policyTypes"] == ["Ingress"]


def check_all_values() -> None:
    release = render("all", chart, ALL)
    check_monitors(release, "Deployment/worker-gpu")
    coordinators, workers = (
        get_pod(release[name]) for name in ("StatefulSet/coordinator", "Deployment/worker-gpu")
    )
    for pod in coordinators, workers:
        fields = pod | pod["containers"][-1]
        for name, want in POD.items():
            got = fields["args" if name == "extraArgs" else name]
            assert (got[-1:] if isinstance(want, list) else got) == want, name
    assert "--stores=s3://bucket/jobs" in coordinators["containers"][0]["args"]
    assert "--ring-transport=grpc" in coordinators["containers"][0]["args"]
    assert workers["runtimeClassName"] == "nvidia"
    assert "mine" not in yaml.safe_dump(workers), "the cluster's key reaches the nodes of workers"
    for worker in workers["containers"]:  # each has one GPU, which it sees as number 0
        assert {"--device=cuda:0", "--allow-programs"} <= set(worker["args"])
        assert "of-workers" in list_secrets(workers, worker)
    assert STORE in release["NetworkPolicy/workers"]["spec"]["egress"]
    assert CLIENT in list_peers(release["NetworkPolicy/coordinators"], 7600)


def check_network_policies() -> None:
    """Checks that the policies admit nobody beyond the peers that deploy/README.md lists."""
    monitor = {"podSelector": {"matchLabels": {"app": "prometheus"}}}
    values = {"clients": [CLIENT], "monitoring": [monitor], "workerEgress": [STORE]}
    release = render("policies", chart, {"networkPolicy": values, "workers": {"gpu": GPUS}})
    labels = {"app.kubernetes.io/name": "ringleader", "app.kubernetes.io/instance": "ringleader"}
    own = {"podSelector": {"matchLabels": labels}}
    ring = {"podSelector": {"matchLabels": labels | {"app.kubernetes.io/component": "worker"}}}

    coordinators = release["NetworkPolicy/coordinators"]
    assert list_peers(coordinators, 7600) == [own, CLIENT]
    assert list_peers(coordinators, 7680) == [CLIENT, monitor]

    workers = release["NetworkPolicy/workers"]
    for container in get_pod(release["Deployment/worker-gpu"])["containers"]:
        for port in container["ports"]:
            want = ring if port["name"].startswith("ring-") else monitor
            assert list_peers(workers, port["containerPort"]) == [want], port
    dns = {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]}
    assert workers["spec"]["egress"] == [{"to": [own]}, dns, STORE]
    assert workers["spec"]["policyTypes"] == ["Ingress", "Egress"]

    for policy, name in (
        (coordinators, "StatefulSet/coordinator"),
        (workers, "Deployment/worker-gpu"),
    ):
        selected = policy["spec"]["podSelector"]["matchLabels"]
        assert selected.items() <= release[name]["spec"]["template"]["metadata"]["labels"].items()


def check_backup() -> None:
    """Checks that the CronJob is off by default, and that only its pod gets the bucket's keys."""
    assert "CronJob/backup" not in render("default", chart, {})
    values = {"url": "s3://backups/ringleader", "envFrom": [{"secretRef": {"name": "vault"}}]}
    release = render("backup", chart, {"backup": values})
    pod = get_pod(release.pop("CronJob/backup")["spec"]["jobTemplate"])
    (container,) = pod["containers"]
    assert container["args"][:3] == ["coordinator", "backup", "s3://backups/ringleader/"]
    assert container["envFrom"] == values["envFrom"]
    coordinators = get_pod(release["StatefulSet/coordinator"])
    assert list_secrets(pod, container) <= list_secrets(coordinators, coordinators["containers"][0])
    assert "vault" not in yaml.safe_dump(release)


def check_scratch() -> None:
    """Checks that a worker has /dev/shm and /var/tmp once, also if the values mount one of them."""
    own = {
        "volumes": [{"name": "own", "emptyDir": {"sizeLimit": "1Gi"}}],
        "volumeMounts": [{"name": "own", "mountPath": "/dev/shm/"}],
    }
    for pool, shm in ({}, {"medium": "Memory"}), (own, {"sizeLimit": "1Gi"}):
        pod = get_pod(render("scratch", chart, {"workers": {"cpu": pool}})["Deployment/worker-cpu"])
        volumes = {v["name"]: v.get("emptyDir") for v in pod["volumes"]}
        mounts = pod["containers"][0]["volumeMounts"]
        for path, want in ("/dev/shm", shm), ("/var/tmp", {}):
            got = [volumes[m["name"]] for m in mounts if m["mountPath"].rstrip("/") == path]
            assert got == [want], (path, got)


def check_upgrade() -> None:
    """Checks an upgrade with --reuse-values, which has the defaults of the earlier chart."""
    before = render("earlier", earlier, {})
    Path(earlier, "values.schema.json").write_text(Path(chart, "values.schema.json").read_text())
    for template in Path(chart, "templates").iterdir():
        Path(earlier, "templates", template.name).write_text(template.read_text())
    after = render("reused", earlier, {})
    assert before.keys() == after.keys()
    for name in "StatefulSet/coordinator", "Deployment/worker-cpu":
        # Kubernetes refuses changes of some other fields.
        assert before[name]["spec"] | {"template": 0} == after[name]["spec"] | {"template": 0}


def close_schema(schema: Any) -> Any:
    """Makes a schema refuse the unknown fields that Kubernetes would silently drop."""
    if not isinstance(schema, dict):
        return schema
    closed = {name: close_schema(value) for name, value in schema.items()}
    return closed | ({"additionalProperties": False} if "properties" in schema else {})


def read_pool_id(scaled: Object) -> str:
    """Returns the label pool-id of the workers of a ScaledJob."""
    args = scaled["spec"]["jobTargetRef"]["template"]["spec"]["containers"][0]["args"]
    (label,) = (arg for arg in args if arg.startswith("--label=pool-id="))
    return str(label.removeprefix("--label=pool-id="))


def check_pools_with_equal_names() -> None:
    pool = {"devices": ["cpu"], "onDemand": {"max": 2}, "extraArgs": ["--label=pool=spot"]}
    release = render("namesakes", chart, {"workers": {"a": pool, "b": pool}})
    Path(directory, "namesakes.yaml").unlink()  # kubernetes-validate does not know KEDA's kinds
    assert len({read_pool_id(release[f"ScaledJob/worker-{name}"]) for name in "ab"}) == 2


def check_on_demand() -> None:
    marks = {"podLabels": {"kueue.x-k8s.io/queue-name": "a"}, "podAnnotations": {"cost": "1"}}
    spot = {
        "devices": ["cuda:0"],
        "onDemand": {"max": 6, "idle": "90s", "class": "cuda/x"},
        "extraArgs": ["--label=gpu=h100", "--label", "site=a"],
    }
    release = render("demand", chart, {"workers": {"spot": POD | marks | spot, "cpu": marks}})
    assert "Deployment/worker-spot" not in release
    scaled, login = (
        release.pop(f"{k}/worker-spot") for k in ("ScaledJob", "TriggerAuthentication")
    )
    for o in scaled, login:
        file = Path(keda, "config/crd/bases", f"keda.sh_{o['kind'].lower()}s.yaml")
        (version,) = yaml.safe_load(file.read_text())["spec"]["versions"]
        assert o["apiVersion"] == "keda.sh/" + version["name"]
        jsonschema.validate(o, close_schema(version["schema"]["openAPIV3Schema"]))
    # kubernetes-validate does not know KEDA's kinds, so it gets the Job that KEDA would create.
    job: dict[str, Any] = scaled | {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "spec": scaled["spec"]["jobTargetRef"],
    }
    Path(directory, "demand.yaml").write_text(yaml.safe_dump_all([job, *release.values()]))

    for workload in job, release["Deployment/worker-cpu"]:
        metadata = workload["spec"]["template"]["metadata"]
        assert marks["podLabels"].items() <= metadata["labels"].items()
        assert marks["podAnnotations"] == metadata["annotations"]
    assert marks["podLabels"].items() <= scaled["metadata"]["labels"].items()
    assert (get_pod(job)["restartPolicy"], job["spec"]["backoffLimit"]) == ("Never", 0)
    assert "--exit-when-idle=90s" in get_pod(job)["containers"][0]["args"]
    pool_id = read_pool_id(scaled)
    assert scaled["spec"]["triggers"][0]["metadata"]["url"].endswith(
        f"/v1/demand?device=cuda&label=pool%3Dspot&label=pool-id%3D{pool_id}"
        "&label=gpu%3Dh100&label=site%3Da&no_programs=true&class=cuda%2Fx&max=6"
    )
    assert scaled["spec"]["triggers"][0]["metadata"]["authMode"] == "bearer,tls"


def check_earlier_keda_and_coordinators() -> None:
    pool = {"onDemand": {"max": 6, "authMode": "bearer", "sendMax": False}}
    release = render("bearer", chart, {"workers": {"cpu": pool}})
    Path(directory, "bearer.yaml").unlink()  # kubernetes-validate does not know KEDA's kinds
    trigger = release["ScaledJob/worker-cpu"]["spec"]["triggers"][0]["metadata"]
    assert trigger["authMode"] == "bearer"
    assert "max=" not in trigger["url"]
    secrets = release["TriggerAuthentication/worker-cpu"]["spec"]["secretTargetRef"]
    assert [secret["parameter"] for secret in secrets] == ["token", "ca"]


check_defaults()
check_on_demand()
check_pools_with_equal_names()
check_earlier_keda_and_coordinators()
check_all_values()
check_network_policies()
check_backup()
check_scratch()
check_upgrade()
