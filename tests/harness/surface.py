"""What a build offers to programs and scripts, as a set of lines: routes, parameters, fields of answers, commands, flags, exit codes,
settings, metrics and the clients' functions. test_surface.py demands that today's lines include those of the current release.

To record a new release, delete the old recording, add its function to surface_calls.py, build its commit with the preset `release`, and run

    PYTHONPATH=tests python3 -m harness.surface COMMIT SOURCE_TREE
"""
import json
import pathlib
import re
import subprocess
import sys

from harness.cluster import BIN, ROOT, Cluster
from harness.surface_calls import RELEASES, Probe, fields

RECORDED = ROOT / "tests/cluster/compatibility/surfaces"
FLAG = r"(?<![\w-])--[a-z][a-z0-9-]*"

PYTHON_CLIENT = """
import inspect, ringfort
for name in ringfort.__all__:
    kind = getattr(ringfort, name)
    print(name, *(base.__name__ for base in kind.__mro__[1:] if issubclass(base, Exception)) if inspect.isclass(kind) else (), sep=f"\\n{name} is ")
    for field in getattr(kind, "__dataclass_fields__", ()):
        print(f"{name}.{field}")
    for member, value in inspect.getmembers(kind, lambda one: inspect.isfunction(one) or isinstance(one, property)):
        if member.startswith("_") and not (member.startswith(("__init", "__enter", "__aenter"))):
            continue
        print(f"{name}.{member}")
        if inspect.isfunction(value):
            parameters = list(inspect.signature(value).parameters.values())[1:]
            print(f"{name}.{member} needs", *(one.name for one in parameters if one.default is one.empty and "VAR" not in one.kind.name))
            for at, one in enumerate(parameters):
                print(f"{name}.{member} takes {one.name}")
                if one.kind == one.POSITIONAL_OR_KEYWORD:
                    print(f"{name}.{member} takes {one.name} at {at}")
"""
JS_CLIENT = """
for (const [name, value] of Object.entries(await import(process.argv[1]))) {
  console.log(name);
  for (const member of Object.getOwnPropertyNames(value.prototype ?? {})) {
    if (!member.startsWith("_")) console.log(`${name}.${member}`);
  }
}
"""


def output(*words, **kwargs):
    done = subprocess.run(words, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **kwargs)
    return done.stdout


def commands(programs):
    overview = output(programs / "ringfort", "--help")
    yield from (f"variable {name}" for name in re.findall(r"RINGFORT_[A-Z_]+", overview))
    yield from (f"flag {flag}" for flag in re.findall(FLAG, overview))
    listed = overview.partition(":\n")[2].partition("\noptions")[0]
    for name in re.findall(r"(?m)^  ([a-z]+(?: [a-z]+)?)(?=  | [A-Z\[]| [a-z]+\|)", listed):
        yield f"command {name}"
        for flag in re.findall(FLAG, output(programs / "ringfort", *name.split(), "--help").replace("ringfort --help", "")):
            yield from (f"flag {flag}", f"command {name} {flag}")
    for program in ("ringfortd", "ringfort-sim"):
        yield from (f"command {program} {flag}" for flag in re.findall(FLAG, output(programs / program, "--help")))


def settings(programs):
    """With the words that each accepts, and its range: `range NAME LOW HIGH`."""
    keys = re.findall(r"(?m)^([a-z][\w.]*) ", output(programs / "ringfort", "config", "defaults"))
    text = "".join(output(programs / "ringfort", "config", "explain", section) for section in {key.split(".")[0] for key in keys})
    for key, file, about in re.findall(r"(?m)^([\w.]+) \((\S+)\)\n((?:  .*\n)+)", text):
        name = f"{file}:{key}"
        yield f"setting {name}"
        if choices := re.search(r"type: (\w+(?:\|\w+)+)$", about, re.M):
            yield from (f"setting {name} = {word}" for word in choices[1].split("|"))
        if limits := re.search(r"range: (-?\d+) to (\d+)", about):
            yield f"range {name} {limits[1]} {limits[2]}"
        if "takes effect on `config reload`" in about:
            yield f"setting {name} is reloaded"


def plugins(programs):
    """Today's command reads the plugins of every release."""
    for path in (programs.parent / "lib/ringfort/plugins").glob("*.so"):
        yield f"plugin {path.stem}"
        for option, about in re.findall(r"(?m)^  (\w+) +(\S.*)", output(BIN / "ringfort", "plugin", "info", path)):
            yield f"plugin {path.stem}:{option}"
            if limits := re.match(r"(-?\d+) to (\d+)", about):
                yield f"range {path.stem}:{option} {limits[1]} {limits[2]}"


def routes(programs):
    for path, methods in json.loads(output(programs / "ringfortd", "--openapi"))["paths"].items():
        for method, route in methods.items():
            name = f"route {method.upper()} {path}"
            yield name
            inputs = {f"{one['in']} {one['name']}": one.get("schema", {}) for one in route.get("parameters", [])}
            for media, body in route.get("requestBody", {}).get("content", {}).items():
                yield f"{name} takes {media}"
                inputs |= {f"member {member}": schema for member, schema in body.get("schema", {}).get("properties", {}).items()}
            for what, schema in inputs.items():
                yield f"{name} {what}"
                yield from (f"{name} {what} = {word}" for word in schema.get("enum", ()))
            examples = {status: answer.get("content", {}).get("application/json", {}).get("example") for status, answer in route["responses"].items()}
            for status, example in examples.items():
                if status < "400":
                    yield f"{name} {status}"
                    if status in ("200", "202"):  # all successes have the same fields, and only the first has an example
                        example = next(iter(examples.values()))
                    yield from (f"{name} {status} {field}" for field in fields(example))


def clients(source):
    if not (source / "clients").exists():
        return
    python = subprocess.check_output([sys.executable, "-B", "-c", PYTHON_CLIENT], cwd=source / "clients/python", text=True)
    yield from (f"python {line}" for line in python.splitlines())
    js = subprocess.check_output(["node", "--input-type=module", "-e", JS_CLIENT, source / "clients/js/ringfort.js"], text=True)
    yield from (f"js {line}" for line in js.splitlines())
    declared = re.sub(r"(?s)/\*.*?\*/", "", (source / "clients/js/ringfort.d.ts").read_text())
    bodies = dict(re.findall(r"(?ms)^export (?:interface|class) (\w+)[^\n]*\{\n(.*?)^\}", declared))
    for name, body in bodies.items():
        for member, rest in re.findall(r"(?m)^  (?:readonly |get )?(\w+)(.*)", body):
            yield f"js declares {name}.{member}"
            named = "".join(bodies.get(kind, "") for kind in re.findall(r"options\?: (\w+)", rest))
            yield from (f"js declares {name}.{member} with {option}" for option in re.findall(r"(\w+)\?:", rest + named))


def go_client(source):
    """The exported names, with the types of fields."""
    for path in source.glob("clients/go/*.go"):
        text = "" if path.name.endswith("_test.go") else path.read_text()
        for kind, name in re.findall(r"(?m)^func (?:\(\w+ \*?([A-Z]\w*)\) )?([A-Z]\w*)", text):
            yield f"go {kind}.{name}" if kind else f"go {name}"
        yield from (f"go {name}" for name in re.findall(r"(?m)^(?:type|var|const) ([A-Z]\w*)", text))
        for body in re.findall(r"(?ms)^(?:var|const) \($(.*?)^\)", text):
            yield from (f"go {name}" for name in re.findall(r"(?m)^\t([A-Z]\w*)", body))
        for kind, body in re.findall(r"(?ms)^type ([A-Z]\w*) struct \{$(.*?)^\}", text):
            yield from (f"go {kind}.{name} {type_}" for name, type_ in re.findall(r"(?m)^\t([A-Z]\w*) +([^\s(]+)", body))


def answers(programs, release):
    """Makes the calls of this release and of those before it, on three nodes."""
    with Cluster(programs=programs) as cluster:
        probe = Probe(cluster)
        for commit, calls in RELEASES.items():
            calls(probe)
            if commit == release:
                break
        probe.metrics()
    return probe.lines


def surface(programs, source, release=None):
    return {*commands(programs), *settings(programs), *plugins(programs), *routes(programs), *clients(source), *go_client(source),
            *answers(programs, release)}


def missing(recorded, today):
    """The recorded lines that are not true today. A range may have grown, and a function may need fewer arguments."""
    ranges = {words[1]: (int(words[2]), int(words[3])) for words in map(str.split, today) if words[0] == "range"}

    def has_grown(words):
        return words[0] == "range" and words[1] in ranges and ranges[words[1]][0] <= int(words[2]) and ranges[words[1]][1] >= int(words[3])

    def needs_less(words):
        return words[2:3] == ["needs"] and any(now[:3] == words[:3] and set(now[3:]) <= set(words[3:]) for now in map(str.split, today))
    return sorted(line for line in recorded - today if not has_grown(line.split()) and not needs_less(line.split()))


if __name__ == "__main__":
    commit, tree = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
    assert commit in RELEASES, f"surface_calls.py has no calls for {commit}"
    # What an answer has only now and then is no promise.
    lines = set.intersection(*(surface(tree / "build/release/bin", tree, commit) for _ in range(3)))
    # These fields differ in a node's first seconds.
    lines = {line for line in lines if not re.match(r"(answer|run) .*\.(figures|plugin_versions_unknown\[\])", line)}
    (RECORDED / f"{commit}.txt").write_text("".join(f"{line}\n" for line in sorted(lines)))
