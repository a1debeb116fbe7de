"""The folders of clusters. One that a failure concerns is kept, and all others are deleted."""
import pathlib
import shutil
import tempfile

LOG_LINES = 25  # of each node, in the report of a failure


class Folder:
    present = []  # those of this process that it has neither deleted nor left behind
    wait_for_verdict = False  # under pytest, a test can still fail after its cluster has ended

    def __init__(self):
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="ringfort-test-"))
        self.is_used, self.is_kept = True, False
        self.present.append(self)

    def keep(self):
        """Returns where it is, and the ends of the nodes' logs."""
        self.is_kept = True
        lines = [f"The files are kept in {self.path}"]
        for log in sorted(self.path.glob("*/n*/log")):
            lines += [f"-- {log}", *(line[:400] for line in log.read_text(errors="replace").splitlines()[-LOG_LINES:])]
        return "\n".join(lines)

    def release(self, has_failed):
        self.is_used = False
        if not self.wait_for_verdict:
            if has_failed:
                print(self.keep(), flush=True)
            self.sweep()

    @classmethod
    def sweep(cls):
        for folder in [one for one in cls.present if not one.is_used]:
            cls.present.remove(folder)
            if not folder.is_kept:
                shutil.rmtree(folder.path)
