// Package ui drives the web console in headless Chromium, against the scheduler binary and
// Apache Kafka, and verifies each action in Kafka. It finds elements as a user does: by role,
// label and text. Any browser error, failed request or request to another origin fails a test.
//
// The tests have the build tag ui. `make test-ui` installs what they need and runs them.
//
//	TEST_CHROMIUM     the browser, if it is not on PATH
//	TEST_SCREENSHOTS  a directory for a picture of every page, in each theme and width
package ui
