// Package credential reads passwords, tokens, certificates, CA bundles and key stores from files. It rereads a file
// on every use, so that a rotated credential takes effect without a restart.
//
// Errors name the file and the problem, never the content. The package starts no goroutine and watches
// no file. Its values are safe for concurrent use.
//
// This package is a part of the service. docs/reference/libraries.md lists the packages for applications.
package credential
