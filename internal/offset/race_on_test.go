//go:build race

package offset

// raced is true under the race detector. The large tests are then skipped: they would run twenty times slower, and this
// package has no concurrency to check.
const raced = true
