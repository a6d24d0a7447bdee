// Package demo shows the scheduler at work, in seconds and without configuration. Run shows that delayed records
// survive a SIGKILL. RunRetry shows retries, dead letters and a replay. Both use an embedded broker, run the
// scheduler as a child process, and count the outcome of every record.
//
// The demos use the scheduler as an application would: through its command line, its configuration file and the
// topics. One goroutine produces, one for each partition reads, and one owns the counts. Run and RunRetry start
// these goroutines and wait for them.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package demo
