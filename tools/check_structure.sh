#!/usr/bin/env bash
# The checks that need no linter: layers, the core's symbols, sizes, settings, names, generated pages, and the tiers of the tests.
# They read the build `quick`.
set -uo pipefail
cd "$(dirname "$(readlink -f "$0")")/.." || exit 1
exec tools/side_by_side.sh <<END
python3 tools/testing/main.py tiers
tools/check_names.py
tools/check_settings.py
tools/check_layers.py
tools/check_purity.sh
tools/check_sizes.py
tools/make_plugin_reference.py --check
tools/make_rest_reference.py --check
tools/make_operator_reference.py --check
END
