// Package compat tests this checkout against the releases in testproc.Releases. The tests have the build tag compat; run them
// with `make test-compat`.
//
// A rollback, a mixed group and the public interfaces are promised only for the last release, which is built from git history.
// What any release has stored must open whole, so testdata/stored has recordings of the older ones. A test takes one of these
// forms:
//
//   - A mixed group, a rollback or an interface: lastRelease.
//   - A stored format: eachMove(t, since("0.3.0"), ...), with the first release that writes it. That runs an upgrade from each
//     recording and from the last release, and a rollback to the last one. The old version runs only inside deployment.stored.
//   - Data that only some releases leave behind: before or only. Do not use lastRelease for a release that lacks a feature,
//     because the next one has it.
//
// # Recordings
//
// A recording is testdata/stored/RELEASE-COMMIT/TEST/SUBTEST.tar.zst, and that commit's binary wrote it. This command writes all
// of a release, or those that RUN selects:
//
//	make record-compat RELEASE=1.1.0
//
// A test needs the recording of its first release. Keep a later one only if that release stores something else.
// Recordings do not age: this checkout opens them with its clock set to the time of the recording.
//
// # The last release
//
// TestOperationsEndAsInLastRelease runs ordinary operations through the last release and this checkout, and compares the
// targets, the dead letters and the commands' answers. An intended change needs an entry in differences, with its reason.
//
// TestAPI* compare the public interfaces, and TestUpgrade* are rolling upgrades. CI selects them by these prefixes, so give other
// tests other names.
package compat
