// Package compat tests this checkout against every release in testproc.Releases, which it builds from git history: public
// interfaces, stored data, rollback and mixed groups. The tests have the build tag compat; run them with `make test-compat`.
//
// Each test names the release that introduced its feature, and runs against that release and all later ones.
// Tests of behaviour that is specific to release 0.1.0 run against the variable v010 instead.
package compat
