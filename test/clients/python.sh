#!/usr/bin/env bash
# Lints the Python code, builds the library's wheel, installs it in .cache/clients/python and tests it there.
set -euo pipefail
cd "$(dirname "$0")/../.."
out=$PWD/.cache/clients
bin=$out/venv/bin
export PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1

"$bin/ruff" check -q
"$bin/ruff" format -q --diff
(cd clients/python && "$bin/mypy" --cache-dir "$out/mypy")

rm -rf "$out/wheel" "$out/python"
"$bin/pip" wheel -q --no-index --no-deps --no-build-isolation --wheel-dir "$out/wheel" ./clients/python
"$bin/pip" install -q --no-index --no-deps --root-user-action ignore --target "$out/python" "$out"/wheel/*.whl
test -f "$out/python/delay_scheduler/py.typed"
PYTHONPATH=$out/python "$bin/pytest" -q -p no:cacheprovider clients/python/tests
