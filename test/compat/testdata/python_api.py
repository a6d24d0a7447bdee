"""Fails if the package in the directory NEW breaks the public API of the one in OLD: python_api.py OLD NEW.

`griffe check` does the same, but adds a worktree and a branch to the repository.
"""

import sys

import griffe


def load(directory):
    return griffe.load("delay_scheduler", search_paths=[directory], resolve_aliases=True, allow_inspection=False)


def removed_exports(old, new):
    """Lists the names that have left the __all__ of a module, or of its public submodules."""
    kept = new.exports or []
    removed = [f"{old.path}.{name}: removed from __all__" for name in old.exports or [] if name not in kept]
    for name, module in old.members.items():
        if not module.is_alias and module.is_module and module.is_public and name in new.members:
            removed += removed_exports(module, new.members[name])
    return removed


old = load(sys.argv[1])
new = load(sys.argv[2])
if not old.exports:
    sys.exit("the release exports nothing to compare")
breakages = [breakage.explain() for breakage in griffe.find_breaking_changes(old, new)]
# griffe accepts a name that is still imported, but type checkers then refuse it.
breakages += removed_exports(old, new)
if breakages:
    sys.exit("\n".join(breakages))
