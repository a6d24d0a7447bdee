// Package compat tests this checkout against the last release, which it builds from git
// history: public interfaces, stored data, rollback and mixed groups. The tests have the
// build tag compat; run them with `make test-compat`.
package compat
