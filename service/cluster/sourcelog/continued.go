package sourcelog

import (
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/decide"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler"
)

// ContinuedBy returns a group that has completed rec although it is pending in our commit, or "".
func (r Reader) ContinuedBy(u *evidence.Unordered, source scheduler.Source, parser *delay.Parser, rec *delay.Record) (group string) {
	effect := r.EffectOf(rec)
	if effect.Kind == delay.Cancels {
		return ""
	}
	outcome := Judge(source, parser, rec, Unlisted{})
	parsed := decide.Parsed{Fingerprint: source.Fingerprint, Reread: parser.Last().Reread}
	record := decide.Record{Record: rec, Request: &outcome.Request, Refusal: outcome.Refusal, Copy: r.CopyOf(rec, effect)}
	return decide.ContinuedBy(u, record, parsed)
}
