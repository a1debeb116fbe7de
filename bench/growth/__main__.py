"""Measures how costs grow with nodes, data, clients and tables, each as a ratio within one run.

Every other module of this folder but `rig` is a subject, with a function `measure(rig)` that yields its figures."""
import argparse
import importlib
import json
import pathlib

from rig import Rig, show

SUBJECTS = sorted(path.stem for path in pathlib.Path(__file__).parent.glob("*.py") if path.stem not in ("__main__", "rig"))


def main() -> None:
    parser = argparse.ArgumentParser(prog="./dev bench growth", description=__doc__)
    parser.add_argument("programs", type=pathlib.Path, help=argparse.SUPPRESS)
    parser.add_argument("--only", action="append", choices=SUBJECTS, help="this subject; may be repeated")
    parser.add_argument("--full", action="store_true", help="use larger sizes, and measure for longer")
    parser.add_argument("--json", type=argparse.FileType("w"), metavar="FILE", help="also write one JSON object per figure")
    options = parser.parse_args()
    for subject in options.only or SUBJECTS:
        module = importlib.import_module(subject)
        print((module.__doc__ or subject).splitlines()[0], flush=True)
        for figure in module.measure(Rig(options.programs.resolve(), options.full)):
            print(show(figure), flush=True)
            if options.json:
                print(json.dumps({"bench": "growth", "subject": subject, **figure._asdict()}), file=options.json, flush=True)


main()
