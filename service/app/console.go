package app

import (
	"delay-scheduler/service/console"
	"delay-scheduler/service/console/letters"
	"delay-scheduler/service/console/web"
)

// consoleOptions connects the console to the services of this process.
func (a *App) consoleOptions() console.Options {
	return console.Options{
		Group:    a.state,
		Config:   a.config,
		Web:      a.consoleAccess(),
		Overview: a.state,
		Cluster:  a.state,

		DeadLetters: a.consoleDeadLetters(),

		Pending: a.pending, Directory: a.state.directory,
	}
}

func (a *App) consoleDeadLetters() letters.Service {
	if !a.dlqOnly && !a.config.DeadLetters.Enabled {
		return nil
	}
	return a.dlq
}

func (a *App) consoleAccess() web.Options {
	o := web.Options{
		Guard: a.guard, Public: !a.guard.Enabled(),
		Group: a.config.Group.ID, Version: a.version, TraceURL: a.config.Console.TraceURL, Log: a.log.Named("console"),
	}
	if a.consoleToken != "" {
		o.Guard = a.guard.WithToken(a.consoleToken)
	}
	return o
}
