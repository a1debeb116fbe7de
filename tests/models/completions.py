"""A seeded model of idempotency keys for updates and conditional writes (src/core/shard/completions.md).

    python3 tests/models/completions.py [RUNS]    no run may fail with all rules, and some run must fail without each one

One item has three replicas. Each try of a request is part of a fold, whose coordinator may stall or die at any step. Messages are lost or late.
Plain writes replace the item, repair spreads rows without their records, and a new owner replaces an old one.
A value is the list of the requests that have made it, so a request that counts twice shows. Not here: expiry, restarts, and writes without a key."""
import random
import sys
from typing import NamedTuple

RULES = ["recall", "pending", "decided", "carry", "refusals", "newer row", "majority read", "copy"]


class Row(NamedTuple):
    version: tuple
    value: tuple


class Proposal(NamedTuple):
    row: Row | None
    decided: dict  # key: answer
    pending: dict
    read: tuple = (0, 0)  # the version on which it rests


class Replica:
    def __init__(self):
        self.row, self.promise, self.ballot, self.accepted, self.completions = Row((0, 0), ()), 0, 0, Proposal(None, {}, {}), {}

    def store(self, row):
        self.row = max(self.row, row)
        return True


class World:
    def __init__(self, seed, off):
        self.dice, self.off, self.replicas = random.Random(seed), off, [Replica() for _ in range(3)]
        self.clock, self.epoch, self.late, self.answers, self.written = 0, 0, [], [], []

    def version_above(self, version):
        self.clock += 1
        return max(version[0] + 1, self.clock + self.dice.randrange(-3, 4)), self.clock

    def ask(self, action):
        """The answers of a majority, or nothing. Replicas refuse messages from before a change of owners."""
        epoch, answers = self.epoch, []
        for replica in self.dice.sample(self.replicas, 3):
            if len(answers) == 2:
                self.late.append((epoch, replica, action))
                break
            yield
            if epoch == self.epoch and (answer := action(replica)):
                answers.append(answer)
        return answers if len(answers) == 2 else []

    def write(self, row):
        self.written.append(row)
        return self.ask(lambda replica: replica.store(row))

    def read(self):
        rows = yield from self.ask(lambda replica: replica.row)
        is_held = rows and (rows[0] == rows[1] or self.off == "majority read" or (yield from self.write(max(rows))))
        return max(rows) if is_held else None

    def prepare(self, ballot, read):
        def promise(replica):
            is_told = self.off == "newer row" and replica.accepted.row and replica.accepted.row > read
            if replica.promise > ballot or (replica.row > read and not is_told):
                return None
            replica.promise = ballot
            return replica.ballot, replica.accepted, {} if self.off == "recall" else dict(replica.completions)
        return self.ask(promise)

    def agree(self, ballot, proposal):
        def accept(replica):
            if replica.promise == ballot:
                replica.ballot, replica.accepted = ballot, proposal
                replica.completions |= proposal.decided
            return replica.promise == ballot
        return (yield from self.ask(accept)) and (not proposal.row or (yield from self.write(proposal.row)))

    def run_requests(self, keys, read):
        """Whether a request is refused depends on the value. Returns the new row or None, and the answers."""
        value, answers = read.value, {}
        for key in keys:
            is_refused = key % 3 == len(value) % 2
            value += () if is_refused else (key,)
            answers[key] = "refused" if is_refused else value
        return Row(self.version_above(read.version), value) if value != read.value else None, answers

    def fold(self, keys):
        agreed, checked = None, None
        read = None
        for _ in range(6):
            if not keys or not (read := read if checked and self.dice.random() < 0.7 else (yield from self.read())):
                continue
            row, answers = self.run_requests(keys, read)
            self.clock += 1
            ballot = (self.clock + self.dice.choice([0, 0, 8])) * 1000 + self.clock  # some clocks are ahead
            if not (promises := (yield from self.prepare(ballot, read))):
                continue
            last = max(promises, key=lambda one: one[0])[1]
            if last.row and last.row > read:
                yield from self.agree(ballot, last)
                continue
            if not last.row and last.read > read.version and last.read != checked:
                checked = last.read
                continue
            is_decided = last.row == read or last == agreed or self.off == "decided"
            known = promises[0][2] | promises[1][2] | last.decided | (last.pending if is_decided else {})
            decided, pending = (last.pending, {}) if is_decided else ({} if self.off == "carry" else last.decided, last.pending)
            pending = {} if self.off == "pending" else pending
            if known.keys() & keys:
                self.answers += [(key, known[key]) for key in keys if key in known]
                keys = [key for key in keys if key not in known]
            elif pending.keys() & keys:
                if (yield from self.agree(ballot, Proposal(None, decided, pending, read.version))):
                    agreed = Proposal(None, decided, pending, read.version)
            elif (not row and self.off == "refusals") or (yield from self.agree(ballot, Proposal(row, decided, pending | answers, read.version))):
                self.answers += answers.items()
                return

    def plain_write(self, name):
        if read := (yield from self.read()):
            yield from self.write(Row(self.version_above(read.version), (name,)))

    def replace_owner(self):
        sources, new = self.dice.sample(self.replicas, 2), Replica()
        last = max(sources, key=lambda one: one.ballot)
        new.row, new.promise = max(one.row for one in sources), max(one.promise for one in sources) + 0.5
        new.ballot, new.accepted = last.ballot, last.accepted
        new.completions = {} if self.off == "copy" else sources[0].completions | sources[1].completions
        self.replicas[self.dice.randrange(3)] = new
        self.epoch += 1

    def disturb(self):
        chance = self.dice.random()
        if chance < 0.01:
            self.replace_owner()
        elif chance < 0.05:
            self.dice.choice(self.replicas).store(self.dice.choice(self.replicas).row)
        elif chance < 0.4 and self.late:
            epoch, replica, action = self.late.pop(self.dice.randrange(len(self.late)))
            if epoch == self.epoch:
                action(replica)

    def play(self):
        """What has gone wrong; empty if nothing has."""
        plain = [self.plain_write(-1 - i) for i in range(self.dice.choice([0, 0, 2]))]
        actors = plain + [self.fold(self.dice.sample(range(7), self.dice.choice([1, 1, 2]))) for _ in range(14)]
        self.dice.shuffle(actors)
        while actors:
            actor = self.dice.choice(actors[:4])
            if any(next(actor, "over") for _ in range(self.dice.randrange(1, 12))) or self.dice.random() < 0.05:
                actors.remove(actor)
            self.disturb()
        outcomes = set(self.answers) | {(key, row.value[:i + 1]) for row in self.written for i, key in enumerate(row.value)}
        if len(outcomes) != len(dict(outcomes)):
            return "a request has two outcomes"
        shown = sorted(replica.row for replica in self.replicas)[1].value
        return "" if plain or all(key in shown for key, answer in self.answers if answer != "refused") else "an acknowledged change is lost"


def first_failure(runs, off=None):
    return next((f"seed {seed}: {why}" for seed in range(runs) if (why := World(seed, off).play())), None)


def main():
    failures = {off: first_failure(int(sys.argv[1]) if len(sys.argv) > 1 else 20000, off) for off in [None, *RULES]}
    for off, failure in failures.items():
        print(f"without {off}:" if off else "with all rules:", failure or "no run fails")
    return any(bool(off) != bool(failure) for off, failure in failures.items())


if __name__ == "__main__":
    sys.exit(main())
