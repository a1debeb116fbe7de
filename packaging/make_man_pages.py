#!/usr/bin/env python3
"""Writes the man pages, from the tables of commands, options and settings. Usage: make_man_pages.py VERSION DIRECTORY"""
import itertools
import operator
import os
import pathlib
import re
import sys
import time
from collections.abc import Iterable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "tools"))
import make_operator_reference as reference  # noqa: E402

MANUAL = "/usr/share/doc/ringfort/docs"


def roff(text: str) -> str:
    """Escapes text so that roff prints it literally."""
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("`", r"\(ga")
    return r"\&" + re.sub(r"[^\x00-\x7f]", lambda found: rf"\[u{ord(found[0]):04X}]", text)


def prose(markdown: str) -> str:
    """Converts Markdown to roff: code becomes bold, and a link is reduced to its text."""
    plain = re.sub(r"\\([|*])", r"\1", re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", markdown))
    return "".join(rf"\fB{roff(part)}\fR" if number % 2 else roff(part) for number, part in enumerate(plain.split("`")))


def entry(term: str, *lines: str) -> str:
    return f".TP\n\\fB{roff(term)}\\fR\n" + "\n.br\n".join(lines)


def option_entries(options: Iterable[reference.Option]) -> list[str]:
    return [entry(one.usage, prose(reference.sentence(one.help))) for one in options]


def command_line_page() -> list[str]:
    parts = [".SH SYNOPSIS", r"\fBringfort\fR \fICOMMAND\fR [\fIARGUMENT\fR]... [\fIOPTION\fR]...", ".SH DESCRIPTION",
             prose("`ringfort` sets up a cluster of the Ringfort key-value database, reads and writes its items, and operates it."),
             prose("Each command explains itself with `--help`."),
             ".SH OPTIONS", "All commands that contact a node take these options.", *option_entries(reference.server_options()), ".SH COMMANDS"]
    for topic, commands in itertools.groupby(reference.commands(), operator.attrgetter("topic")):
        parts.append(f".SS {roff(topic)}")
        for command in commands:
            asks = f" Asks {command.asks}." if command.asks else ""
            parts += [entry(f"ringfort {command.name} {command.words}".strip(), prose(f"{reference.sentence(command.help)}{asks} {command.details}".strip())),
                      ".RS", *option_entries(command.options)]
            parts += [".PP", "Example: " + roff(f"ringfort {command.example}")] if command.example else []
            parts.append(".RE")
    return [*parts, ".SH EXIT STATUS", *(entry(code, prose(meaning)) for code, meaning in reference.EXIT_CODES.items())]


def server_page() -> list[str]:
    return [".SH SYNOPSIS", r"\fBringfortd \-\-config\fR \fIFILE\fR", ".SH DESCRIPTION",
            prose("`ringfortd` runs a node in the foreground, and logs to standard error. `ringfort init` writes the files that it needs."),
            ".PP", prose("It starts one `ringfort-plugin-host` for each hook of a table. That program is not meant to be run by hand."),
            ".SH OPTIONS", entry("--config FILE", prose("The configuration, which `ringfort.yaml`(5) describes.")),
            entry("--openapi", "Print the description of the REST API."), entry("--version", "Print the release."), entry("--help", "Print a summary."),
            ".SH SIGNALS", entry("SIGTERM", "Finish the requests in flight, and stop."), entry("SIGHUP", "Reload the configuration and certificates."),
            ".SH EXIT STATUS", entry("0", "The node was stopped."), entry("1", "It failed."), entry("2", "The configuration is not valid."),
            entry("64", "The command line is wrong."),
            ".SH FILES", entry("/etc/ringfort", prose("The configuration, certificates and tables of `ringfort.service`.")),
            entry("/var/lib/ringfort", "Its data."), entry("/usr/lib/ringfort/plugins", "The plugins.")]


def simulator_page() -> list[str]:
    return [".SH SYNOPSIS", r"\fBringfort sim\fR [\fIOPTION\fR]...", ".SH DESCRIPTION",
            prose("The simulator runs whole clusters in one process, lets their nodes, disks and networks fail, and checks the guarantees."),
            prose("A seed determines each run. `ringfort sim --help` lists the options.")]


def settings_page() -> list[str]:
    parts = [".SH DESCRIPTION", prose("A node reads one YAML file, and one for each table. A dot in a name stands for nesting."),
             prose("`ringfort config check FILE` finds mistakes before a start.")]
    for title, name, array in (("NODE", "node", "rf_node_settings"), ("TABLE", "table", "rf_table_settings"), ("HOOK", "hook", "hook_settings")):
        parts.append(f".SH SETTINGS OF A {title}")
        for row in reference.read_rows(f"src/config/{name}_config.c", array, "src/config/schema.h"):
            path, values, default, effect, meaning = reference.setting(row)
            parts.append(entry(path.strip("`"), prose(meaning), prose(f"Values: {values}. Default: {default}. Applied by: {effect}.")))
    return parts


def main(version: str, directory: str) -> None:
    pages = {("ringfort", 1): ("command line of the Ringfort database", command_line_page()),
             ("ringfort-sim", 1): ("simulate Ringfort clusters with faults", simulator_page()),
             ("ringfort.yaml", 5): ("settings of Ringfort nodes and tables", settings_page()),
             ("ringfortd", 8): ("server of the Ringfort database", server_page())}
    date = time.strftime("%Y-%m-%d", time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", time.time()))))
    for (name, section), (summary, parts) in pages.items():
        others = ", ".join(f"`{other}`({number})" for other, number in pages if other != name)
        lines = [f'.TH {name.upper()} {section} {date} "Ringfort {version}"', ".nh", ".ad l", ".SH NAME", rf"{name} \- {summary}", *parts,
                 ".SH SEE ALSO", prose(f"{others}, and the manual in {MANUAL}.")]
        path = pathlib.Path(directory, f"man{section}", f"{name}.{section}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("\n".join(lines) + "\n")
    pathlib.Path(directory, "man8/ringfort-plugin-host.8").write_text(".so man8/ringfortd.8\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
