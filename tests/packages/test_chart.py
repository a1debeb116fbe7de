"""The Helm chart: what it renders, and its pods as containers of the image under Podman."""
import json
import os
import re
import shutil

import pytest
import yaml
from harness.roots import ROOT, blocks, run, until

CHART = ROOT / "packaging/helm/ringfort"
AUDIT = ("--set", "audit.enabled=true", "--set", "audit.write={*}")
VALUES = ["--set", "cluster=prod", "--set", "image.repository=registry.invalid/ringfort"]
BACKUP = ["--set", "backup.enabled=true,backup.tokenSecret=saver"]


def hosts_file(folder, names):
    """Stands in for the DNS of Kubernetes. The names get the addresses 10.1.0.1 and following."""
    (folder / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"10.1.0.{number} {name}\n" for number, name in enumerate(names, 1)))


def options_of(pod, container, address, env, volumes, scratch):
    """The options of `podman run` for a container of a pod, up to its command."""
    user, limits = pod["securityContext"], container["securityContext"]
    assert limits["readOnlyRootFilesystem"] and limits["capabilities"] == {"drop": ["ALL"]} and not limits["allowPrivilegeEscalation"]
    mounts = [f"{volumes[one['name']]}:{one['mountPath']}:{'ro' if one.get('readOnly') else 'rw'}" for one in container["volumeMounts"]]
    return ["--user", f"{user['runAsUser']}:{user['runAsGroup']}", "--read-only", "--read-only-tmpfs=false", "--cap-drop", "all",
            "--security-opt", "no-new-privileges", "--network", "pods", "--ip", address, "--no-hosts", f"--volume={scratch}/hosts:/etc/hosts:ro",
            *(f"--volume={mount}" for mount in mounts), *(f"--env={name}={value}" for name, value in env.items()),
            "--entrypoint", json.dumps(container["command"]), "ringfort"]


def render(*words, code=0):
    return run("helm", "template", "ringfort", CHART, "--namespace", "db", "--kube-version", "1.35.0", *words, code=code)


def objects(*words):
    return {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all(render(*VALUES, *words))}


def test_chart():
    """Services and budget select the pods, more replicas restart no pod, and what cannot work is refused."""
    run("helm", "lint", "--strict", "--kube-version", "1.35.0", CHART, *VALUES)
    found = objects()
    pod = found["StatefulSet", "ringfort"]["spec"]["template"]
    budget, nodes = found["PodDisruptionBudget", "ringfort"]["spec"], found["Service", "ringfort-nodes"]["spec"]
    for selector in (budget["selector"]["matchLabels"], nodes["selector"], found["Service", "ringfort"]["spec"]["selector"]):
        assert selector and selector.items() <= pod["metadata"]["labels"].items()
    assert budget["maxUnavailable"] == 1 and nodes["publishNotReadyAddresses"]
    container = pod["spec"]["containers"][0]
    assert {container[f"{kind}Probe"]["httpGet"]["path"] for kind in ("startup", "liveness")} == {"/health/live"}, "no rebuild ends a pod"
    assert container["readinessProbe"]["successThreshold"] > container["readinessProbe"]["failureThreshold"] + 1
    assert objects("--set", "replicas=5")["StatefulSet", "ringfort"]["spec"]["template"] == pod
    assert objects("--set", "config.log.level=debug")["StatefulSet", "ringfort"]["spec"]["template"] != pod
    assert "set image.repository" in render("--set", "cluster=prod", code=1)
    assert "set racksFromZones to false" in render(*VALUES, "--kube-version", "1.34.2", code=1)
    assert "fieldPath: \"metadata.labels" not in render(*VALUES, "--kube-version", "1.34.2", "--set", "racksFromZones=false")


def test_the_chart_has_a_change_log():
    """Further settings of that section keep it, and it can be turned off."""
    def storage(*words):
        return yaml.safe_load(objects(*words)["ConfigMap", "ringfort"]["data"]["ringfort.yaml"])["storage"]

    shipped = yaml.safe_load((ROOT / "etc/ringfort.yaml").read_text())["storage"]
    assert storage() == shipped and shipped["change_log"]
    assert storage("--set", "config.storage.block_cache=1GiB") == {**shipped, "block_cache": "1GiB"}
    assert storage("--set", "config.storage.change_log=0") == {"change_log": 0}


def test_the_chart_has_an_audit_log_on_request():
    assert "audit" not in str(objects())
    assert "set audit.enabled" in render(*VALUES, "--set", "audit.read={cards}", code=1)
    stateful = objects(*AUDIT)["StatefulSet", "ringfort"]["spec"]
    assert [claim["metadata"]["name"] for claim in stateful["volumeClaimTemplates"]] == ["data", "audit"]
    assert objects(*AUDIT, "--set", "audit.read={cards}")["StatefulSet", "ringfort"]["spec"]["template"] != stateful["template"]


def test_the_chart_rotates_the_audit_log_within_its_volume():
    def settings(*words):
        return yaml.safe_load(objects(*AUDIT, *words)["ConfigMap", "ringfort"]["data"]["ringfort.yaml"])["audit"]
    assert (settings()["rotate_size"], settings()["keep_files"]) == (f"{1 << 20}KiB", 0), "no audit record is deleted by default"
    assert settings("--set", "audit.keepFiles=null") == settings()  # as after `helm upgrade --reuse-values`
    assert settings("--set", "audit.size=0.5G,audit.keepFiles=2")["rotate_size"] == f"{150_000_000 // 1024}KiB"
    assert settings("--set", "audit.keepFiles=8") == {**settings(), "keep_files": 8}
    assert settings("--set", "audit.read=true")["read"] == ["*"]
    for wrong in ("audit.size=10GB", "audit.keepFiles=all"):
        assert f"{wrong.partition('=')[0]} must be" in render(*VALUES, *AUDIT, "--set", wrong, code=1)


def test_chart_in_a_region(scratch):
    (scratch / "values.yaml").write_text("region: us\ndomain: us.example\nseeds: ['far.eu.example:7444']\n"
                                         "tables: {default: {replication: {regions: {eu: 3, us: 3}, quorum: local}}}\n")
    found = objects("-f", scratch / "values.yaml")
    data = found["ConfigMap", "ringfort"]["data"]
    config = yaml.safe_load(data["ringfort.yaml"])
    assert config["node"]["region"] == "us" and config["advertise"]["peer"].endswith(".db.svc.us.example:7444")
    assert config["cluster"]["seeds"][2:] == ["ringfort-2.ringfort-nodes.db.svc.us.example:7444", "far.eu.example:7444"]
    assert yaml.safe_load(data["table-default.yaml"])["replication"] == {"regions": {"eu": 3, "us": 3}, "quorum": "local"}
    assert found["StatefulSet", "ringfort"]["spec"]["template"] != objects()["StatefulSet", "ringfort"]["spec"]["template"]


def test_values_as_people_type_them(scratch):
    (scratch / "values.yaml").write_text("tables:\n  default: {replication: {n: 5}}\n  carts: {replication: {n: 1}}\n  plain: {}\n")
    data = objects("-f", scratch / "values.yaml")["ConfigMap", "ringfort"]["data"]
    assert [yaml.safe_load(data[f"table-{name}.yaml"]).get("replication") for name in ("default", "carts", "plain")] == [{"n": 5}, {"n": 1}, None]


def test_names_that_look_like_numbers(scratch):
    (scratch / "values.yaml").write_text(
        "image: {repository: r, tag: 20261228, pullSecrets: [20261228]}\ncluster: 20261228\nregion: 20261228\nsecret: 20261228\n"
        "storage: {className: 20261228}\nracksFromZones: 'false'\nbackup: {enabled: true, claim: 20261228, tokenSecret: 20261228, keySecret: 20261228,\n"
        "  serviceAccount: {name: 20261228}, options: [--name, 20261228]}\n")
    text = render("-f", scratch / "values.yaml")
    assert '"r:20261228"' in text and "e+07" not in text and not re.search('20261228(?!")', text) and "metadata.labels[" not in text
    named = yaml.safe_load_all(run("helm", "template", "no", CHART, "--kube-version", "1.35.0", *VALUES))
    assert {one["metadata"]["name"] for one in named} == {"no", "no-nodes"}


@pytest.mark.parametrize(("values", "said"), [
    ("image: {tag: 1.10}", "image.tag in quotes"), ("image: {tag: 1234e56}", "image.tag in quotes"), ("region: no", "region in quotes"),
    ("replicas: -1", "replicas must"), ("replicas:", "replicas must"), ("onePerMachine: never", "true or false"),
    ("backup: {keep: -14d}", "backup.keep must"), ("backup: {keep: 14}", "backup.keep must"), ("backup: {keep: 1y}", "backup.keep must"),
    ("backup: {keep: 6M}", "backup.keep must"), ("backup: {deadlineSeconds: 23h}", "backup.deadlineSeconds must"),
    pytest.param(f"seeds: {['a:7444'] * 33}", "at most 32", id="seeds")])
def test_values_that_would_be_misread(scratch, values, said):
    (scratch / "values.yaml").write_text(values)
    assert said in render(*VALUES, *BACKUP, "--set", "backup.claim=c", "-f", scratch / "values.yaml", code=1)


def backup_pod(*words):
    return objects(*BACKUP, *words)["CronJob", "ringfort-backup"]["spec"]["jobTemplate"]["spec"]["template"]


def test_chart_backups():
    """They are off by default, never overlap, and restart no node. Their pod is not taken for a node, and only it has the credentials."""
    s3 = ["--set", "backup.s3.url=s3://backups/prod,backup.s3.secret=aws,backup.keySecret=key,backup.options={--jobs,2}"]
    run("helm", "lint", "--strict", "--kube-version", "1.35.0", CHART, *VALUES, *BACKUP, *s3)
    found, pod = objects(*BACKUP, *s3), backup_pod(*s3)
    assert found.pop(("CronJob", "ringfort-backup"))["spec"]["concurrencyPolicy"] == "Forbid" and found == objects()
    assert not found["Service", "ringfort"]["spec"]["selector"].items() <= pod["metadata"]["labels"].items()
    (make_room, create), (prune,) = pod["spec"]["initContainers"], pod["spec"]["containers"]
    key = "--encryption-key /etc/backup/key/key"
    assert create["command"] == f"ringfort backup create --to s3://backups/prod {key} --jobs 2".split()
    assert prune["command"] == f"ringfort backup prune --from s3://backups/prod --keep 14d {key}".split()
    assert make_room["command"][4:] == prune["command"]
    assert create["envFrom"] == prune["envFrom"] == [{"secretRef": {"name": "aws"}}]
    assert pod["spec"]["volumes"][0]["secret"]["items"] == [{"key": "ca.crt", "path": "ca.crt"}]
    for one in (pod, backup_pod("--set", "backup.claim=saved")):
        for container in one["spec"]["initContainers"] + one["spec"]["containers"]:
            assert [mount["name"] for mount in container["volumeMounts"]] == [volume["name"] for volume in one["spec"]["volumes"]]
    for wrong, said in (("backup.keep=1d", "either"), ("backup.claim=c,backup.s3.url=s3://b", "either"), ("backup.s3.url=b", "s3://BUCKET"),
                        ("backup.claim=c,backup.options={--endpoint,x}", "AWS_ENDPOINT_URL"),
                        ("backup.s3.url=s3://b", "backup.s3.secret"), ("backup.claim=c,backup.tokenSecret=", "backup.tokenSecret")):
        assert said in render(*VALUES, *BACKUP, "--set", wrong, code=1)


def test_chart_archives_the_log():
    words = "--set", "backup.s3.url=s3://backups/prod,backup.s3.secret=aws,backup.log.enabled=true,backup.log.keep=3d,backup.log.options={--exclude,cache}"
    run("helm", "lint", "--strict", "--kube-version", "1.35.0", CHART, *VALUES, *BACKUP, *words)
    job, backup = objects(*BACKUP, *words)["CronJob", "ringfort-backup-log"]["spec"], backup_pod(*words)["spec"]
    pod = job["jobTemplate"]["spec"]["template"]["spec"]
    assert (job["schedule"], job["concurrencyPolicy"]) == ("*/5 * * * *", "Forbid") and "initContainers" not in pod and pod["volumes"] == backup["volumes"]
    command = "ringfort backup log --to s3://backups/prod --exclude cache"
    assert pod["containers"] == [{**backup["initContainers"][1], "name": "log", "command": command.split()}]
    assert backup["containers"][0]["command"][-2:] == ["--keep-log", "3d"]
    assert "needs backup.enabled" in render(*VALUES, "--set", "backup.log.enabled=true", code=1)


def project(folder, files, mode, group):
    """Lays files out as the kubelet does for a Secret or a ConfigMap: behind links, and owned by root."""
    for name, text in files.items():
        path = folder / "..2000_01_01" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(mode)
        os.chown(path, 0, group)
    (folder / "..data").symlink_to("..2000_01_01")
    for path in (folder / "..data").iterdir():
        (folder / path.name).symlink_to(f"..data/{path.name}")
    return folder


def run_backup_job(podman, scratch, token):
    """Runs the containers of the CronJob's pod in their order, with a volume and a key. Returns what they print."""
    pod = backup_pod("--set", "backup.claim=saved,backup.keySecret=key")["spec"]
    group, modes = pod["securityContext"]["fsGroup"], {one["name"]: one.get("secret", {}).get("defaultMode") for one in pod["volumes"]}
    volumes = {"ca": project(scratch / "ca", {"ca.crt": (scratch / "helm/secret/ca.crt").read_text()}, modes["ca"], group),
               "key": project(scratch / "key", {"key": os.urandom(32).hex()}, modes["key"], group), "repository": scratch / "saved"}
    run("install", "-d", "-g", group, "-m", "2775", volumes["repository"], volumes["repository"] / "lost+found")
    said = ""
    for container in pod["initContainers"] + pod["containers"]:
        env = {one["name"]: one.get("value", token) for one in container.get("env", [])}
        said += podman("run", "--rm", *options_of(pod, container, "10.1.0.9", env, volumes, scratch))
    return said


def test_pods(podman, installed, scratch):
    """With the manual's Secret the pods pass their probes and have their zones as racks. The CronJob backs them up.
    They listen on IPv6, too, and one comes back with another address and zone."""
    (make_secret,) = [text for text in blocks("docs/install.md", "sh") if "secret" in text]
    installed.run(f"mkdir helm; cd helm\n{make_secret}", "alice")
    shutil.move(installed.path / "home/alice/helm", scratch)
    found = objects(*AUDIT)
    stateful = found["StatefulSet", "ringfort"]["spec"]
    pod = stateful["template"]["spec"]
    (container,), group = pod["containers"], pod["securityContext"]["fsGroup"]
    assert f"{pod['securityContext']['runAsUser']}:{group}" == json.loads(podman("inspect", "ringfort"))[0]["Config"]["User"]
    config, secret = pod["volumes"][0]["configMap"], pod["volumes"][1]["secret"]
    data = found["ConfigMap", config["name"]]["data"]
    keys = {path.name: path.read_text() for path in (scratch / "helm/secret").iterdir()}
    volumes = {"config": project(scratch / "config", {item["path"]: data[item["key"]] for item in config["items"]}, 0o644, group),
               "secret": project(scratch / "secret", keys, secret["defaultMode"], group)}
    hosts = [f"ringfort-{number}.{stateful['serviceName']}.db.svc" for number in range(stateful["replicas"])]
    podman("network", "create", "--internal", "--disable-dns", "--subnet", "10.1.0.0/24", "--gateway", "10.1.0.254", "pods")

    def start(number, place):
        fields = {"metadata.name": f"ringfort-{number}", "metadata.labels['topology.kubernetes.io/zone']": f"zone-{place}"}
        env = {one["name"]: fields[one["valueFrom"]["fieldRef"]["fieldPath"]] for one in container["env"]}
        for claim in ("data", "audit"):
            volumes[claim] = scratch / f"{claim}-{number}"
            run("install", "-d", "-g", group, "-m", "2775", volumes[claim], volumes[claim] / "lost+found")
        return podman.start(f"ringfort-{number}", *options_of(pod, container, f"10.1.0.{place + 1}", env, volumes, scratch))

    def passes_probes(number):
        ports = {one["name"]: one["containerPort"] for one in container["ports"]}
        probes = [container[f"{kind}Probe"]["httpGet"] for kind in ("startup", "liveness")]
        urls = [f"{one['scheme']}://{hosts[number]}:{ports[one['port']]}{one['path']}" for one in probes]
        commands = [container["readinessProbe"]["exec"]["command"], *(["curl", "-sSf", "--cacert", "/etc/ringfort/secret/ca.crt", url] for url in urls)]
        return all(pods[number].passes(*command) for command in commands)

    pods = []
    for number in range(3):  # as the controller makes them: each when all before it are ready
        hosts_file(scratch, [f"{hosts[0]} ringfort.db.svc", *hosts[1:number + 1]])
        assert number != 2 or not passes_probes(0), "all pods exist, so only a node that serves is ready"
        pods.append(start(number, number))
        until(lambda: all(map(passes_probes, range(len(pods)))), "all pods are ready")
    pods[1].run("curl", "-sSf", "--cacert", "/etc/ringfort/secret/ca.crt", "--resolve", "localhost:7443:[::1]", "https://localhost:7443/health/live")
    status = pods[0].run("ringfort", "status")
    assert all(re.search(rf"ringfort-{number} .*zone-{number}", status) for number in range(3)), status
    token = (scratch / "helm/prod/token").read_text().strip()
    client = ["env", f"RINGFORT_TOKEN={token}", "ringfort", "--url", "https://ringfort.db.svc:7443", "--ca", "/etc/ringfort/secret/ca.crt"]
    pods[1].run(*client, "put", "greeting", "hello")
    assert '"key":"greeting"' in pods[1].run(*client, "changes", "--once")
    until(lambda: 'op=put table=default key="greeting"' in (scratch / "audit-0/audit.log").read_text(), "the write has its line")
    pods[1].run(*client, "role", "set", "backup", "*", "--allow", "backup")
    saver = json.loads(pods[1].run(*client, "token", "create", "saver", "--role", "backup", "-o", "json"))["token"]
    until(lambda: all("saver" in pod.run("ringfort", "token", "ls") for pod in pods), "all nodes know the token")
    said = run_backup_job(podman, scratch, saver)
    assert "is finished: 1 item" in said and "1 backup stays" in said, said
    pods[2].remove()
    hosts_file(scratch, [f"{hosts[0]} ringfort.db.svc", hosts[1], "gone", hosts[2]])
    pods[2] = start(2, 3)
    until(lambda: passes_probes(2), "the pod is ready again")
    assert "keeps the rack zone-2" in pods[2].log()
    until(lambda: pods[1].passes(*client, "put", "other", "x", "--w", "3"), "the others reach it")
    assert pods[2].run("ringfort", "get", "greeting", "--strong") == "hello\n"
