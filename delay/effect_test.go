package delay_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

var (
	lifecycleHeaders = []string{"delay-name", "delay-cancel", "delay-expires-at", "delay-control"}
	renamedHeaders   = []string{"dlq-name", "dlq-cancel", "dlq-expires-at", "dlq-control"}
)

// keyed returns a valid delayed record with a key and the extra headers.
func keyed(pairs ...string) *delay.Record {
	rec := record("a-delay", append(headers("target-topic", "a", "delay-ms", "1000"), headers(pairs...)...))
	rec.Key = []byte("k")
	return rec
}

func TestNameAndCancelHeadersAreRecognised(t *testing.T) {
	longest := strings.Repeat("\x00", delay.MaxName)
	for name, c := range map[string]struct {
		rec  *delay.Record
		want delay.Effect
	}{
		"no header":      {keyed(), delay.Effect{}},
		"another case":   {keyed("Delay-Name", "n"), delay.Effect{}},
		"dead letter":    {keyed("dlq-name", "n", "dlq-cancel", "n"), delay.Effect{}},
		"only an expiry": {keyed("delay-expires-at", "x"), delay.Effect{Extended: true}},
		"name":           {keyed("delay-name", "n"), delay.Effect{Kind: delay.Replaces, Name: []byte("n"), Extended: true}},
		"longest name":   {keyed("delay-name", longest), delay.Effect{Kind: delay.Replaces, Name: []byte(longest), Extended: true}},
		"last name wins": {keyed("delay-name", "", "delay-name", "n"), delay.Effect{Kind: delay.Replaces, Name: []byte("n"), Extended: true}},
		"cancel":         {keyed("delay-cancel", "n"), delay.Effect{Kind: delay.Cancels, Name: []byte("n"), Extended: true}},
		"control":        {keyed("delay-control", "x"), delay.Effect{Kind: delay.Controls, Extended: true}},
	} {
		require.Equal(t, c.want, delay.EffectOf(c.rec), name)
		c.rec.Key = []byte{}
		require.Equal(t, c.want, delay.EffectOf(c.rec), "%s with an empty key", name)
	}
}

func TestMalformedNameOrCancelIsRefused(t *testing.T) {
	for _, h := range []string{"delay-name", "delay-cancel"} {
		nullKey := keyed(h, "n")
		nullKey.Key = nil
		for _, c := range []struct {
			rec  *delay.Record
			want string
		}{
			{keyed(h, ""), h + " is empty: use a name of 1 to 256 bytes"},
			{keyed(h, "n", h, ""), h + " is empty"},
			{keyed(h, strings.Repeat("n", delay.MaxName+1)), h + " has 257 bytes"},
			{nullKey, h + " needs a record key"},
			{keyed("delay-name", "n", "delay-cancel", "n"), "both delay-name and delay-cancel: use one"},
			{keyed(h, "n", "delay-control", "cancel1"), "both " + h + " and delay-control"},
		} {
			require.Equal(t, delay.Effect{Extended: true}, delay.EffectOf(c.rec), c.want)
			ref := refuse(t, delayRules(), c.rec)
			require.Equal(t, delay.ReasonMalformedHeader, ref.Reason, c.want)
			require.Contains(t, ref.Detail, c.want)
		}
	}
}

// A refused record must still replace the pending record with the same delay-name. Otherwise a stricter
// configuration would bring a replaced record back.
func TestInvalidRecordStillReplacesRecordWithSameDelayName(t *testing.T) {
	for _, bad := range [][2]string{{"delay-ms", "soon"}, {"delay-ms", "99999999999999"}, {"target-topic", "__a"}, {"delay-expires-at", "1"}} {
		rec := keyed("delay-name", "n", bad[0], bad[1])
		q, ref := delay.NewParser(rec.Topic, delayRules()).Parse(rec)
		require.NotNil(t, ref, bad)
		require.Equal(t, delay.Replaces, delay.EffectOf(rec).Kind, bad)
		require.True(t, delay.Pack(rec, &q, ref).Named(), bad)
	}
}

// commandHeaders mark a cancel or a control record in a DLQ. Stored dead letters can also have the delay-* names.
var commandHeaders = []string{delay.HeaderDLQCancel, delay.HeaderDLQControl, delay.HeaderDelayCancel, delay.HeaderDelayControl}

func TestDeadLetteredCancelRecordCannotBeReplayed(t *testing.T) {
	for _, h := range commandHeaders {
		rec := &delay.Record{Topic: "a-dlq", Value: []byte("v"), Headers: headers(h, "", delay.HeaderTargetTopic, "a", delay.HeaderDelayMS, "1")}
		_, err := delay.Replay{To: "a-delay"}.Make(rec)
		require.ErrorIs(t, err, delay.ErrNoRecord, h)
	}
}

func TestNameCancelAndExpiryHeadersAreNotPassedOn(t *testing.T) {
	rec := keyed("mine", "1")
	for _, h := range lifecycleHeaders {
		rec.Headers = append(rec.Headers, headers(h, "was "+h)...)
	}
	rec.Value = []byte("v")
	m, keeping := delay.Pack(rec, nil, nil), delayRules()
	keeping.KeepSchedulingHeaders = true
	o, ref := delay.Origin{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset}, delay.Refusal{Reason: delay.ReasonExpired, Detail: "why"}
	replay := func(r delay.Replay, hs []delay.Header) delay.Outgoing {
		hs = slices.DeleteFunc(slices.Clone(hs), func(h delay.Header) bool { return slices.Contains(commandHeaders, string(h.Key)) })
		out, err := r.Make(&delay.Record{Topic: "a-dlq", Key: rec.Key, Value: rec.Value, Headers: hs})
		require.NoError(t, err)
		return out
	}

	dead := m.DeadLetter(keeping, o, "a-dlq", ref, base, nil)
	for _, out := range []delay.Outgoing{dead, m.Pointer(o, "a-dlq", ref, base)} {
		requireNoHeader(t, out.Headers, lifecycleHeaders...)
		for i, h := range renamedHeaders {
			requireHeader(t, out.Headers, h, "was "+lifecycleHeaders[i])
		}
	}

	failure := &delay.Failure{Class: "Timeout", At: base}
	for name, out := range map[string]delay.Outgoing{
		"forward":                m.Forward(delayRules(), o, "a", nil),
		"forward, keeping":       m.Forward(keeping, o, "a", nil),
		"replay":                 replay(delay.Replay{To: "a-delay"}, dead.Headers),
		"replay as a retry":      replay(delay.Replay{To: "a-retry", Retry: true}, dead.Headers),
		"replay, first release":  replay(delay.Replay{To: "a-delay"}, rec.Headers),
		"consumer's retry":       failure.Retry(rec, "a-retry"),
		"consumer's dead letter": failure.DeadLetter(rec, "a-dlq", delay.ReasonNonRetryable),
		"consumer's pointer":     failure.Pointer(rec, "a-dlq", delay.ReasonNonRetryable),
	} {
		t.Run(name, func(t *testing.T) {
			requireNoHeader(t, out.Headers, slices.Concat(lifecycleHeaders, renamedHeaders)...)
			requireHeader(t, out.Headers, "mine", "1")
		})
	}
	require.Equal(t, rec.Headers, m.Record().Headers, "renaming changed the message")
}

// FuzzEffect checks that EffectOf and Parse agree with the test's own reading of the name, cancel and expiry headers.
func FuzzEffect(f *testing.F) {
	for bits := range uint8(128) {
		f.Add("n", "c", "1790000002000", bits)
	}
	f.Add("", strings.Repeat("n", delay.MaxName+1), "9223372036854775808", uint8(0x15))
	f.Add("n", "c", "9223372036854775807", uint8(0x15))
	f.Fuzz(func(t *testing.T, name, cancel, expires string, bits uint8) {
		rec := keyed()
		for i, v := range []string{name, cancel, expires, "cancel1"} {
			if bits&(1<<i) != 0 {
				rec.Headers = append(rec.Headers, headers(lifecycleHeaders[i], v)...)
			}
		}
		if bits&0x10 == 0 {
			rec.Key = nil
		}
		rules := delayRules()
		rules.Retry = bits&0x20 != 0
		if bits&0x40 != 0 {
			rules.Deny = []string{"*"}
		}

		want := delay.Effect{Extended: bits&0xf != 0}
		valid := func(n string) bool { return rec.Key != nil && n != "" && len(n) <= 256 }
		switch only := bits & 0b1011; {
		case only == 1 && valid(name):
			want.Kind, want.Name = delay.Replaces, []byte(name)
		case only == 2 && valid(cancel):
			want.Kind, want.Name = delay.Cancels, []byte(cancel)
		case only == 8:
			want.Kind = delay.Controls
		}
		require.Equal(t, want, delay.EffectOf(rec))

		q, ref := delay.NewParser(rec.Topic, rules).Parse(rec)
		require.Equal(t, want.Kind == delay.Replaces, q.Named)
		if bits&0b1011 != 0 && !q.Named {
			require.NotNil(t, ref, "a cancel, a control record or a malformed name would be forwarded")
		}
		if ref != nil {
			requireOneLine(t, ref.Detail)
		} else {
			require.Equal(t, bits&4 != 0, q.Expires > 0, "an expiry was ignored or invented")
		}

		m := delay.Pack(rec, &q, ref)
		require.Equal(t, q.Named, m.Named())
		require.Equal(t, q.Expires, m.Expires())
		require.Equal(t, ref, m.Refusal())
		require.Equal(t, rec.Key, m.Key())
		require.Equal(t, rec.Headers, m.Record().Headers)
		require.Equal(t, len(m), cap(m))
	})
}
