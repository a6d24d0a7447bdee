// Package decide has the decisions that every reader of a source partition must make alike: whose partition it is, whether a record
// is held, and whether a copy replaces its original. The partition loop acts on them, and the commands report them.
// Package evidence decides how the partition starts.
//
// The package does no I/O, and changes no offset.Tracker. The goroutine that reads a partition owns its Head and its Copies.
package decide
