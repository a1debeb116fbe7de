"""A PostgreSQL server with its default settings and TLS, and the CPU time of its prepared statements."""
import os
import pathlib
import secrets
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from rig import process_cpu_seconds


class Postgres:
    def __init__(self, folder: pathlib.Path, port: int) -> None:
        versions = sorted(pathlib.Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
        if not versions:
            raise SystemExit("PostgreSQL is not installed; run ./dev deps bench")
        self.programs, self.folder = versions[-1].parent, folder
        self.user = "postgres" if os.getuid() == 0 else None  # the server refuses to run as root
        self.env = {"PATH": os.environ["PATH"], "PGDATA": str(folder / "data"), "PGHOST": "127.0.0.1", "PGPORT": str(port), "PGUSER": "postgres",
                    "PGPASSWORD": secrets.token_hex(), "PGSSLMODE": "require", "PGCLIENTENCODING": "UTF8"}

    def run(self, program: str, *words: str, stdin: str = "") -> str:
        done = subprocess.run([self.programs / program, *words], input=stdin, env=self.env, user=self.user, cwd=self.folder, encoding="utf-8",
                              capture_output=True, check=False)
        if done.returncode != 0:
            raise SystemExit(f"{program}: {done.stderr}")
        return done.stdout

    def sql(self, statement: str, stdin: str = "") -> str:
        return self.run("psql", "-XAtq", "-c", statement, stdin=stdin)

    def cpu_seconds(self) -> float:
        """The CPU time of the server and of its child processes, including those that have ended."""
        pid = int((self.folder / "data/postmaster.pid").read_text().split()[0])
        stat = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        seconds = process_cpu_seconds(pid) + (int(stat[13]) + int(stat[14])) / os.sysconf("SC_CLK_TCK")  # cutime and cstime
        for child in subprocess.check_output(["pgrep", "-P", str(pid)]).split():
            with suppress(OSError):
                seconds += process_cpu_seconds(int(child))
        return float(seconds)

    def cpu_us(self, statement: str, highest: int, count: int, connections: int) -> float:
        """The CPU time of one statement, in which :n is random. A short run is subtracted, because each connection starts a process."""
        script = f"\\set n random(0, {highest})\n{statement}\n"

        def seconds(each: int) -> float:
            before = self.cpu_seconds()
            self.run("pgbench", "-n", "-M", "prepared", "-c", str(connections), "-t", str(each), "-f", "-", stdin=script)
            self.sql("SELECT pg_sleep(0.2)")  # the processes of the connections end
            return self.cpu_seconds() - before

        each, planned = count // connections, 10  # the first executions of a prepared statement are planned individually
        return (seconds(planned + each) - seconds(planned)) * 1e6 / (each * connections)


@contextmanager
def postgres(port: int, identity: pathlib.Path) -> Iterator[Postgres]:
    """The server listens on the loopback address, with the certificate and key in the directory `identity` of a Ringfort node."""
    with tempfile.TemporaryDirectory(prefix="ringfort-bench.") as work:
        server = Postgres(pathlib.Path(work), port)
        (server.folder / "password").write_text(server.env["PGPASSWORD"])
        for name in ("node.crt", "node.key"):
            shutil.copy(identity / name, work)
        (server.folder / "node.key").chmod(0o600)
        if server.user:
            for path in (server.folder, *server.folder.iterdir()):
                shutil.chown(path, server.user)
        server.run("initdb", "--no-sync", "--locale=C", "--encoding=UTF8", "--auth=scram-sha-256", "--pwfile=password")
        settings = "-c listen_addresses=127.0.0.1 -c unix_socket_directories= -c ssl=on -c ssl_cert_file=../node.crt -c ssl_key_file=../node.key"
        server.run("pg_ctl", "start", "-l", "log", "-o", settings)
        try:
            yield server
        finally:
            server.run("pg_ctl", "stop", "-m", "immediate")
