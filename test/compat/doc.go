// Package compat tests this checkout against the releases in testproc.Releases, which it builds from git history. The tests have
// the build tag compat; run them with `make test-compat`.
//
// What any release has stored must open whole. A rollback, a mixed group and the public interfaces are promised only for the last
// release. So a test takes one of these forms:
//
//   - A stored format: eachMove(t, since("0.3.0"), ...), with the first release that writes it. That runs an upgrade from each
//     such release, and a rollback to the last one. An older release must stop before the current version starts.
//   - A mixed group, a rollback or an interface: lastRelease, so that a new release does not add to its time.
//   - Data that only some releases leave behind: before, only or needRelease. Do not use lastRelease for a release that lacks
//     a feature, because the next one has it.
//
// TestOperationsEndAsInLastRelease runs ordinary operations through the last release and this checkout, and compares the
// targets, the dead letters and the commands' answers. An intended change needs an entry in differences, with its reason.
//
// TestAPI* compare the public interfaces, and TestUpgrade* is one rolling upgrade. CI selects them by these prefixes, so
// give other tests other names. With TEST_RELEASES=last, only the last release is built and tested:
//
//	TEST_RELEASES=last make test-compat RUN='^Test(API|Upgrade)'
package compat
