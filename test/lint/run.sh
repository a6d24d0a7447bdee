#!/usr/bin/env bash
# Runs ShellCheck, actionlint and ESLint, and installs them if they are missing.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=test/need.sh
. test/need.sh

need shellcheck shellcheck
need npm npm

# ESLint 10 does not run on Debian 12's Node.js.
eslint=9.39.1
globals=17.15.1
dir=${XDG_CACHE_HOME:-$HOME/.cache}/delay-scheduler/eslint-$eslint-$globals
if [ ! -e "$dir/complete" ]; then
	say "installing ESLint $eslint"
	npm install --loglevel=error --no-audit --no-fund --prefix "$dir" "eslint@$eslint" "@eslint/js@$eslint" "globals@$globals"
	touch "$dir/complete"
fi

git grep -z --untracked -lE '^#(!.*sh| shellcheck shell=.*)$' -- ':!*.md' ':!*.go' | xargs -0 shellcheck --external-sources
"$(test/tool.sh actionlint)"
git ls-files -z --cached --others --exclude-standard '*.js' '*.mjs' ':!*/vendor/*' |
	NODE_PATH=$dir/node_modules xargs -0 "$dir/node_modules/.bin/eslint" --config test/lint/eslint.config.cjs
