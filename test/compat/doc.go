// Package compat tests this checkout against every release in testproc.Releases, which it builds from git history: public
// interfaces, stored data, rollback and mixed groups. The tests have the build tag compat; run them with `make test-compat`.
//
// Each test says which releases it is about: since("0.3.0") for a feature of that release, and before, only or needRelease
// for releases that lack a feature. A new test needs a mixed group and a rollback only with the last release. Do not use
// lastRelease for a release that lacks a feature, because the next one has it.
//
// TestOperationsEndAsInLastRelease runs ordinary operations through the last release and this checkout, and compares the
// targets, the dead letters and the commands' answers. An intended change needs an entry in differences, with its reason.
// Likewise, a public Go name that the last release lacks needs an entry in newNames.
//
// TestAPI* compare the public interfaces, and TestUpgrade* is one rolling upgrade. CI selects them by these prefixes, so
// give other tests other names. With TEST_RELEASES=last, only the last release is built and tested:
//
//	TEST_RELEASES=last make test-compat RUN='^Test(API|Upgrade)'
package compat
