// Package compat tests this checkout against the releases in testproc.Releases, which it builds from git history: the public
// interfaces and stored data of every release, and mixed groups with the last one. The tests have the build tag compat; run them
// with `make test-compat`.
//
// Each test says which releases it is about: since("0.3.0") for a feature of that release, and before, only or needRelease
// for releases that lack a feature. A new test needs a rollback only to the last release. Do not use lastRelease for a
// release that lacks a feature, because the next one has it.
//
// A test of a mixed group uses lastRelease and never since, so that a new release does not add to its time. It names an older
// release only if the product has code for members of that release, such as the old commit format for 0.1.0.
//
// TestOperationsEndAsInLastRelease runs ordinary operations through the last release and this checkout, and compares the
// targets, the dead letters and the commands' answers. An intended change needs an entry in differences, with its reason.
//
// TestAPI* compare the public interfaces, and TestUpgrade* is one rolling upgrade. CI selects them by these prefixes, so
// give other tests other names. With TEST_RELEASES=last, only the last release is built and tested:
//
//	TEST_RELEASES=last make test-compat RUN='^Test(API|Upgrade)'
package compat
