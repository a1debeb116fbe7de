"""Three machines with the package boot systemd, and an operator on a fourth follows the manual."""
import contextlib
import pathlib
import re
import signal
import subprocess

import pytest
from harness.roots import ROOT, Network, blocks, child_of, package, run, shell, until

MANUAL = "docs/production.md"
CGROUPS = pathlib.Path("/sys/fs/cgroup")
HIERARCHIES = [path for path in (CGROUPS, CGROUPS / "systemd", CGROUPS / "unified") if (path / "cgroup.procs").exists()]
CRASHING = """#include <ringfort/plugin.h>
static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out) { (void)in; (void)out; __builtin_trap(); }
RF_CONFLICT_PLUGIN("crashing", "1", .merge = merge);
"""


class Machine:
    """A system that systemd-nspawn has booted."""

    def __init__(self, root, network):
        self.root, self.log = root, root.path.with_suffix(".log")
        # Machines in one control group would take each other's services for their own.
        self.groups = [path / network for path in HIERARCHIES]
        prepare = "".join(f"mkdir {group}; echo $$ > {group}/cgroup.procs; " for group in self.groups)
        prepare += "mount -t tmpfs -o X-mount.mkdir tmpfs /run/systemd"
        with self.log.open("w") as log:  # nspawn's own filter of system calls would forbid protection keys
            self.process = subprocess.Popen(["unshare", "--mount", "sh", "-ec", f'{prepare}; exec "$@"', "sh", "systemd-nspawn", "--boot", "--register=no",
                                             "--keep-unit", "--console=pipe", "--link-journal=no", "--system-call-filter=@pkey",
                                             f"--network-namespace-path=/run/netns/{network}", f"--directory={root.path}"],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def run(self, script, user="root", code=0):
        init = until(lambda: child_of(self.process), f"the machine boots ({self.log})")
        return run("nsenter", "--target", init, "--all", "--root", "--wd", *shell(script, user), code=code)

    def service(self, name):
        return self.run(f"systemctl show --value --property {name} ringfort").strip()

    def wait_until_ready(self):
        ask = "curl -sS --unix-socket /var/lib/ringfort/admin.sock http://localhost/health/ready"
        try:
            until(lambda: '"ready"' in self.run(ask, code=None), "the node is ready")
        except AssertionError as error:
            raise AssertionError(self.run("journalctl -u ringfort -n 40")) from error

    def close(self):
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(120)
        run("find", *self.groups, "-type", "d", "-delete")


def block(words, page=MANUAL):
    (found,) = [text for text in blocks(page, "sh") if words in text]
    return found


@pytest.fixture(scope="module")
def machines(installed, module_scratch):
    """The operator's machine, and those of n1 to n3 with a running cluster."""
    model = installed.copy(module_scratch / "model")
    model.install("systemd", "dbus", "openssh-server", "curl", "logrotate")
    model.run("mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; echo 'StrictHostKeyChecking accept-new' > .ssh/config", "alice")
    model.run("install -D /home/alice/.ssh/id_ed25519.pub .ssh/authorized_keys; : > /etc/machine-id")
    with contextlib.ExitStack() as stack:
        network = stack.enter_context(Network(4))
        *nodes, operator = [stack.enter_context(contextlib.closing(Machine(model.copy(module_scratch / host), host))) for host in network.hosts]
        for node in nodes:
            until(lambda: node.run("systemctl is-active ssh", code=None) == "active\n", "ssh runs")
            assert (node.service("ActiveState"), node.service("UnitFileState")) == ("inactive", "disabled")
        operator.run(block("init prod"), "alice")
        copy_and_start = re.search(r"^    scp .*\n    ssh .*\n", (ROOT / MANUAL).read_text(), re.M)[0]
        for number in (1, 2, 3):
            operator.run(copy_and_start.replace("n1", f"n{number}").replace("10.0.0.1", f"10.0.0.{number}"), "alice")
        for node in nodes:
            node.wait_until_ready()
        assert operator.run(block("profile use"), "alice").endswith("hello\n")
        yield operator, *nodes


def apply_table(operator, name, text):
    operator.run(f"echo '{{version: 1, table: {name}, {text}}}' > {name}.yaml; ringfort table apply {name}.yaml", "alice")


def test_manual(machines):
    """After the setup, the manual's roles, snapshots and console work."""
    operator, n1, *_ = machines
    assert "shop-1" in operator.run(block("role set", "docs/access.md"), "alice")
    operator.run(block("snapshot create", "docs/snapshots.md"), "alice")
    n1.run("ln -s /var/lib/ringfort data\n" + block("storage verify", "docs/snapshots.md"))
    assert "<html" in operator.run("curl -sSfL --cacert prod/ca.crt https://10.0.0.1:7443/console", "alice")


def test_restrictions(machines):
    """The unit scores 2 or less, and its restrictions are in force."""
    n1 = machines[1]
    assert float(re.search(r"Overall exposure level for ringfort.service: (\S+)", n1.run("systemd-analyze security ringfort"))[1]) <= 2
    pid = n1.service("MainPID")
    status = dict(line.split(":\t") for line in n1.run(f"cat /proc/{pid}/status").splitlines())
    assert (status["NoNewPrivs"], int(status["CapBnd"], 16), status["Uid"].split()[0]) == ("1", 0, n1.run("id -u ringfort").strip())
    assert "Read-only file system" in n1.run(f"touch /proc/{pid}/root/etc/ringfort/new", code=1)
    assert n1.service("OOMPolicy") == "continue"


def test_backup_timer(machines):
    """It is off until the manual's commands enable it. The service then backs up and prunes with the shipped settings, within restrictions
    as tight as the node's, and the server's user cannot read its files."""
    operator, n1, *_ = machines
    assert n1.run("systemctl is-enabled ringfort-backup.timer", code=1) == "disabled\n"
    assert "/etc/default/ringfort-backup" in n1.run("dpkg-query --show --showformat '${Conffiles}' ringfort")
    (make_token,), (set_up,) = ([text for text in blocks("docs/backup.md", "sh") if words in text] for words in ("role set", "systemctl enable"))
    operator.run(make_token, "alice")
    run("cp", operator.root.path / "home/alice/backup.token", operator.root.path / "home/alice/prod/ca.crt", n1.root.path / "root")
    until(lambda: all("backup-1" in node.run("ringfort token ls --url unix:/var/lib/ringfort/admin.sock") for node in machines[1:]), "all know the token")
    n1.run(f"cd /root\n{set_up}")
    assert "ringfort-backup.service" in n1.run("systemctl list-timers")
    assert "ringfort_backup_items" in n1.run("cat /var/lib/ringfort-backup/ringfort-backup.prom", "alice")
    assert n1.run("systemctl is-enabled ringfort-backup-log.timer", code=1) == "disabled\n"
    n1.run(*(text for text in blocks("docs/recovery.md", "sh") if "systemctl enable" in text))
    assert "ringfort-backup-log.service" in n1.run("systemctl list-timers")
    assert "recoverable_until" in n1.run("cat /var/lib/ringfort-backup/ringfort-backup-log.prom", "alice")
    n1.run("""sed -i 's/^KEEP=.*/KEEP=0s/; s/^#CREATE_OPTIONS/CREATE_OPTIONS/' /etc/default/ringfort-backup
        systemctl start ringfort-backup; ringfort backup verify --from /var/backups/ringfort""")
    assert n1.run("ringfort backup ls --from /var/backups/ringfort -o json").count('"ended"') == 1
    for path in ("/etc/ringfort-backup", "/var/backups/ringfort"):
        assert "Permission denied" in n1.run(f"runuser -u ringfort ls {path}", code=2)
    for unit in ("ringfort-backup", "ringfort-backup-log"):
        assert float(re.search(r"Overall exposure level for \S+: (\S+)", n1.run(f"systemd-analyze security {unit}"))[1]) <= 2


def test_audit_log(machines):
    """The manual's settings work within the unit's restrictions, and its command finds a read in a file that logrotate has packed."""
    n1, (settings,) = machines[1], [text for text in blocks("docs/access.md", "yaml") if "audit:" in text]
    n1.run(f"cat >> /etc/ringfort/ringfort.yaml <<'END'\n{settings}END\nsystemctl reload ringfort")
    apply_table(machines[0], "cards", "default_consistency: strong")
    machines[0].run("ringfort put --table cards ann/1 4111", "alice")
    read = "ringfort get --table cards ann/1 --url unix:/var/lib/ringfort/admin.sock"
    for _ in range(2):
        until(lambda: "op=get" in n1.run(f"{read}; cat /var/log/ringfort/audit.log", code=None), "the read has its line")
        n1.run("sleep 1; logrotate --force /etc/logrotate.d/ringfort")
    n1.run("rm /var/log/ringfort/audit.log-*[0-9]")
    assert 'who="uid:0"' in n1.run(block("zcat", "docs/access.md").replace("yesterday", "today"))


def test_reload(machines):
    n1 = machines[1]
    before = n1.run("journalctl -u ringfort").count("reloaded")
    n1.run("systemctl reload ringfort")
    until(lambda: n1.run("journalctl -u ringfort").count("reloaded") > before, "the node has read its files")


@pytest.mark.parametrize("engine", ["lmdb", "memory"])
def test_shipped_engine(engine, machines):
    """It works under the unit's restrictions, before any node has plugins.allow_io, and has its rows after a restart."""
    operator, n1, *_ = machines
    apply_table(operator, engine, f"storage: {{plugin: storage-{engine}}}")
    operator.run(f"ringfort put --table {engine} k inside --w 3", "alice")
    local = "--url unix:/var/lib/ringfort/admin.sock"

    def is_in_engine():
        return re.search(r'"found_in": ?"engine"', n1.run(f"ringfort get --table {engine} k --strong --explain -o json {local}", code=None))

    n1.run(f"ringfort flush {local}")
    until(is_in_engine, "the engine has the row")
    n1.run("systemctl restart ringfort")
    n1.wait_until_ready()
    until(is_in_engine, "the engine has the row again")


def test_hook(machines):
    """A hook writes into a directory that is allowed as the manual says, has its lower priority, and is started again after a kill."""
    operator, *nodes = machines
    for node in nodes:
        node.run(f"""echo 'plugins: {{allow_io: true}}' >> /etc/ringfort/ringfort.yaml
            install -d -o ringfort /srv/ringfort
            echo '{blocks("docs/install.md", "ini")[0]}' | install -D -m 644 /dev/stdin /etc/systemd/system/ringfort.service.d/override.conf
            systemctl daemon-reload; systemctl restart ringfort""")
        node.wait_until_ready()
    apply_table(operator, "orders", "hooks: [{plugin: hook-changelog, options: {dir: /srv/ringfort}}]")
    n1, pid = nodes[0], nodes[0].service("MainPID")
    for key in ("first", "second"):
        operator.run(f"ringfort put --table orders {key} x --w 3", "alice")
        until(lambda: f'"key":"{key}"' in n1.run("grep -rh key /srv/ringfort", code=None), "the hook has the change")
        (hook,) = n1.run(f"cat /proc/{pid}/task/*/children").split()
        assert n1.run(f"cut -d' ' -f19 /proc/{hook}/stat; kill -KILL {hook}") == "10\n"
    assert n1.service("MainPID") == pid


def test_crashing_plugin(machines, tmp_path):
    """The filter of system calls allows protection keys and helper processes, so a plugin that crashes does not end the node."""
    operator, *nodes = machines
    (tmp_path / "crashing.c").write_text(CRASHING)
    for node in nodes:
        run("gcc", "-shared", "-fPIC", f"-I{ROOT}/include", tmp_path / "crashing.c", "-o", node.root.path / "usr/lib/ringfort/plugins/crashing.so")
    pids = [node.service("MainPID") for node in nodes]
    apply_table(operator, "bids", "conflict: {plugin: crashing}")
    operator.run("ringfort put --table bids k 1 || :; ringfort put --table bids k 2 || :; ringfort get --table bids k --strong", "alice", code=None)
    until(lambda: any("event=plugin_failed plugin=crashing" in node.run("journalctl -u ringfort") for node in nodes), "the plugin has crashed")
    assert operator.run("ringfort get greeting --strong", "alice") == "hello\n"
    assert [node.service("MainPID") for node in nodes] == pids


def test_upgrade_removal_and_purge(machines):
    """An upgrade restarts the node. Removal stops it, and after a purge the package finds the same configuration and data."""
    n3 = machines[3]
    install = f"dpkg -i /root/{package('ringfort_*.deb').name}"
    run("cp", package("ringfort_*.deb"), n3.root.path / "root")
    pid = n3.service("MainPID")
    n3.run(install)
    n3.wait_until_ready()
    assert n3.service("MainPID") not in (pid, "0")
    n3.run("apt-get remove -y ringfort")
    assert n3.service("MainPID") == "0" and not (n3.root.path / "usr/bin/ringfortd").exists()
    checksums = "find /etc/ringfort /var/lib/ringfort -type f -user ringfort -exec sha256sum {} + | sort"
    before = n3.run(checksums)
    assert "/var/lib/ringfort is kept" in n3.run("apt-get purge -y ringfort")
    assert n3.run(checksums) == before and "node.key" in before and "/var/lib/ringfort/" in before
    n3.run(f"{install}; systemctl enable --now ringfort")
    n3.wait_until_ready()
    assert n3.run("ringfort get greeting --url unix:/var/lib/ringfort/admin.sock") == "hello\n"
