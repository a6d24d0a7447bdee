// Package config merges a file, the environment and flags into one validated Config.
//
// It is the only package that uses viper, and it imports none of the components that it configures. A
// Config is loaded once and must not be changed afterwards, so any goroutine may read it.
//
// docs/reference/configuration.md and DefaultYAML are generated from the comments of the Config fields.
//
// An application needs this package only to share the scheduler's topic names and brokers. It may rely on Load, Config.Layout
// and Config.Kafka.Brokers. The other names are exported for the service, and may change in any release.
package config

//go:generate go test . -run TestGeneratedFilesAreUpToDate -update
