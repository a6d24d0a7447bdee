// Package console is the web console. Each subpackage is one section, and package web has their shared code.
package console

import (
	"net/http"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/service/console/cluster"
	"delay-scheduler/service/console/holdpages"
	"delay-scheduler/service/console/letters"
	"delay-scheduler/service/console/overview"
	"delay-scheduler/service/console/records"
	"delay-scheduler/service/console/schedulepages"
	"delay-scheduler/service/console/scope"
	"delay-scheduler/service/console/targetpages"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/pendingapi/pendingservice"
)

const directory = "/ui/"

// Options are the access rules and the services of a console.
type Options struct {
	Config   *config.Config
	Web      web.Options
	Group    scope.Source
	Overview overview.Process
	Cluster  cluster.Process
	// DeadLetters is nil if the process does not run the DLQ service.
	DeadLetters letters.Service

	Pending *pendingservice.Service
	// Directory returns nil until the process has started.
	Directory func() targetpages.Directory
}

// Routes returns the pages of all sections.
func (o *Options) Routes() []web.Route {
	deadLetters := letters.RoutesWithoutStore(o.Group)
	if o.DeadLetters != nil {
		deadLetters = letters.Routes(o.DeadLetters)
	}
	return slices.Concat(
		overview.Routes(o.Overview, o.Group),
		cluster.Routes(o.Cluster, o.Group, o.Config),
		holdpages.Routes(o.Pending),
		deadLetters,
		records.Routes(o.Pending, o.Group),
		schedulepages.Routes(o.Pending),
		targetpages.Routes(o.Pending, o.Directory, o.Group),
	)
}

// Wrap serves the console, which has its own login, and passes all other requests to next.
func Wrap(next http.Handler, o Options) http.Handler {
	c := &o.Config.Console
	if !c.Enabled {
		return next
	}
	pages := web.New(o.Routes(), o.Web)
	mux := http.NewServeMux()
	mux.Handle("/", next)
	for _, prefix := range slices.Compact([]string{"", c.Prefix}) {
		mux.Handle(prefix+directory, http.StripPrefix(prefix+directory, pages))
		mux.HandleFunc("GET "+prefix+"/ui", enter)
		mux.HandleFunc("GET "+prefix+"/{$}", enter)
	}
	return mux
}

// enter redirects to the console. The URL is relative, so that it also works behind a proxy that strips a path prefix.
func enter(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Location", "."+directory)
	w.WriteHeader(http.StatusFound)
}
