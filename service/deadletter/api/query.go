package api

import (
	"net/url"
	"time"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/deadletter/dlqfilter"
	"delay-scheduler/service/deadletter/dlqops"
	"delay-scheduler/service/http/httpapi"
)

// filterOf parses the filter parameters of a URL query and removes them from q. Parse errors are collected in q.
func filterOf(q *httpapi.Query, now time.Time) deadletter.Filter {
	f, err := parseFilter(&dlqfilter.Form{
		Topics: q.Take("topics"), Since: q.Optional("since"), Until: q.Optional("until"),
		Reasons: q.Take("reasons"), Classes: q.Take("classes"), Groups: q.Take("groups"), TargetGroup: q.Text("target_group"),
		Key: q.Optional("key"), KeyHex: q.Optional("key_hex"), Text: q.Text("text"),
		Payload: q.Optional("payload"), Fields: q.Take("fields"), Headers: q.Take("headers"),
		States: q.Take("states"), Positions: q.Take("positions"), Replay: q.Text("replay"), DiedAgain: q.Text("died_again"),
	}, now)
	q.Add(err)
	return f
}

// parseFilter parses and validates a filter. A time without a zone is in UTC.
func parseFilter(form *dlqfilter.Form, now time.Time) (deadletter.Filter, error) {
	f, errs := form.Parse(now.UTC())
	errs.Add("reasons", dlqops.CheckText(f.Reasons...))
	errs.Add("classes", dlqops.CheckText(f.Classes...))
	errs.Add("payload", dlqops.CheckText(f.Payload))
	errs.Add("fields", dlqops.CheckText(f.Fields...))
	errs.Add("headers", dlqops.CheckText(f.Headers...))
	return f, errs.Join(nil)
}

// queryOf encodes a filter as query parameters. It is the inverse of filterOf.
func queryOf(f *deadletter.Filter) url.Values {
	q := url.Values{}
	addAll(q, "topics", f.Topics)
	addAll(q, "reasons", f.Reasons)
	addAll(q, "classes", f.Classes)
	addAll(q, "groups", f.Groups)
	addAll(q, "fields", f.Fields)
	addAll(q, "headers", f.Headers)
	addAll(q, "states", f.States)
	for _, p := range f.Positions {
		q.Add("positions", p.String())
	}
	for name, t := range map[string]time.Time{"since": f.Since, "until": f.Until} {
		if !t.IsZero() {
			q.Set(name, t.Format(time.RFC3339Nano))
		}
	}
	for name, s := range map[string]string{
		"target_group": f.TargetGroup, "text": f.Text, "payload": f.Payload, "replay": f.Replay, "died_again": f.DiedAgain,
	} {
		if s != "" {
			q.Set(name, s)
		}
	}
	if f.Key != nil {
		q.Set("key", *f.Key)
		// Use the key's printed form only if the key is null or looks like a printed form such as <null>.
		if f.NullKey || !notation.IsLiteralKey(*f.Key) {
			q.Set("key", f.KeyText())
		}
	}
	return q
}

func addAll[T ~string](q url.Values, name string, values []T) {
	for _, v := range values {
		q.Add(name, string(v))
	}
}
