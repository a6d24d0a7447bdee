package deadletter

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/recordview/mask"
)

func TestMaskedHeaderIsHiddenWhereverItIsRepeated(t *testing.T) {
	const stack = "Wrapper: Listener failed\n\tat a.B.c(B.java:1)\nCaused by: java.io.IOException: secret\n\tat a.B.d(B.java:2)"
	long := strings.Repeat("secret", 50)
	for name, c := range map[string]struct {
		mask    string
		headers []string
		cause   string
	}{
		"message":             {"last-error-msg", []string{"last-error-msg", "a\nsecret", "dlq-detail", "E: a secret", "error-stack", stack}, "***"},
		"class":               {"last-error-class", []string{"last-error-class", "secret", "last-error-msg", "no", "dlq-detail", "secret: no"}, "no"},
		"detail":              {"dlq-detail", []string{"dlq-reason", "LOOP", "dlq-detail", "secret; read at a-delay/0/7"}, "***"},
		"root cause":          {"error-stack", []string{"last-error-msg", "Listener failed", "error-stack", stack}, "Listener failed"},
		"copied message":      {"*message*", []string{"error.message", "secret", "last-error-msg", "secret"}, "***"},
		"an absent framework": {"*message*", []string{"last-error-msg", "no"}, "no"},
		"a refused retry":     {"last-error-msg", []string{"last-error-msg", "secret", "dlq-reason", "LOOP", "dlq-detail", "too many hops"}, "too many hops"},
		"a consumer's expiry": {"last-error-msg", []string{"last-error-msg", long, "dlq-reason", "EXPIRED", "dlq-detail", long[:99]}, "***"},
		"a quoted header":     {"token", []string{"token", "secret", "last-error-msg", "secret is invalid"}, "*** is invalid"},
		"a truncated quote":   {"token", []string{"token", long, "last-error-msg", "bad " + long[:99] + "..."}, "bad ***..."},
		"a short value":       {"pin", []string{"pin", "12", "last-error-msg", `"12" in line 123`}, `"***" in line 123`},
		"in hexadecimal":      {"delay-ms", []string{"delay-ms", "\xffsecret", "dlq-reason", "MALFORMED_HEADER", "dlq-detail", "delay-ms 0xff736563726574 is no integer"}, "delay-ms *** is no integer"},
		"with escapes":        {"token", []string{"token", `a"secret`, "last-error-msg", `bad "a\"secret"`}, `bad "***"`},
		"name":                {"delay-name", []string{"dlq-name", "secret"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			rec := failureOf("k", 1, c.headers...)
			m := mask.New([]string{c.mask})
			log := Log{Topic: rec.Topic}
			unmasked := NewIncident(log, &rec)
			ingested := unmasked
			maskRead(m, &ingested, &rec)
			require.Equal(t, c.cause, ingested.Cause())
			require.NotContains(t, fmt.Sprint(ingested, maskedDetail(unmasked, &rec, []string{c.mask})), "secret")
			require.NotContains(t, fmt.Sprint(m.Letter(&rec)), "secret")

			scan := newMatcher(&Filter{Groups: []GroupID{ingested.Group}}, log, m)
			require.True(t, scan.prefilter(&rec))
			require.Equal(t, ingested, *scan.read())
			require.False(t, newMatcher(&Filter{Text: "secret"}, log, m).prefilter(&rec))
			require.Equal(t, unmasked, NewIncident(log, &rec), "the record is unchanged")
		})
	}
}

func TestErrorGroupsDifferOnlyByWhatTheMaskShows(t *testing.T) {
	m := mask.New([]string{"authorization", "card"})
	log := Log{Topic: "orders-dlq"}
	groupOf := func(message string) GroupID {
		rec := failureOf("k", 1, "last-error-msg", message)
		i := NewIncident(log, &rec)
		maskRead(m, &i, &rec)
		scan := newMatcher(&Filter{Groups: []GroupID{i.Group}}, log, m)
		require.True(t, scan.prefilter(&rec), "a scan finds the same group")
		return i.Group
	}
	for _, form := range []string{
		"{Authorization=Bearer %s, reason=%s}", "Authorization: Bearer %s\r\nReason: %s", "card=4242 %s reason=%s", "{'card': b'%s'} is %s",
		"card=%s\nit is %s", `card="%s" is %s`, `Get "/pay?card=%s": %s`, `{"card":{"holder":"%s"},"error":"%s"}`,
	} {
		group := groupOf(fmt.Sprintf(form, "jane", "stolen"))
		require.Equal(t, group, groupOf(fmt.Sprintf(form, "john doe", "stolen")), form)
		require.NotEqual(t, group, groupOf(fmt.Sprintf(form, "jane", "expired")), form)
	}
	require.Equal(t, groupOf("charge card: was stolen"), groupOf("charge card: has expired"))
	for _, message := range []string{"the card was declined: code=51", "discard=all of it, total=12", "{'total': b'12'} is wrong"} {
		rec := failureOf("k", 1, "last-error-msg", message)
		require.Equal(t, NewIncident(log, &rec).Group, groupOf(message), message)
	}
}

func TestWhatEarlierReleasesStoredOfValuesIsHiddenInOutput(t *testing.T) {
	m := mask.New([]string{"authorization", "card"})
	for stored, want := range map[string]string{
		"Authorization: *** secret":               "Authorization: ***",
		"{'authorization': ***'secret'}":          "{'authorization': ***}",
		"Pay[card=***, holder=secret], total=12]": "Pay[card=***]",
		`card="***" was declined`:                 `card="***" was declined`,
	} {
		i := Incident{Group: "stored", Message: stored, Detail: stored, Note: stored}
		maskStored(m, &i)
		require.Equal(t, Incident{Group: "stored", Message: want, Detail: want, Note: want}, i)
		g := Group{ID: "stored", Sample: stored, Pattern: Fingerprint(stored)}
		maskGroup(m, &g)
		require.Equal(t, Group{ID: "stored", Sample: want, Pattern: Fingerprint(want)}, g)
		require.Equal(t, want, (&storeOperations{mask: m}).maskReplay(Replay{Why: stored}).Why)
	}
	i := Incident{Note: "card: replaced by the bank"}
	maskStored(m, &i)
	require.Equal(t, "card: replaced by the bank", i.Note, "an operator's note")
}

func TestErrorsDifferingOnlyInMaskedSecretShareAGroup(t *testing.T) {
	groups := map[GroupID]bool{}
	for _, card := range []string{"abcd", "efgh"} {
		i := Incident{Message: "no card=" + card}
		m := mask.New([]string{"card"})
		MaskIncident(m, &i)
		groups[i.Group] = true
	}
	require.Len(t, groups, 1)
}

func TestMaskHidesSecretsInErrorTextsAndRecordKey(t *testing.T) {
	i := Incident{Message: "card=1", Detail: "no card=2", Key: []byte(`{"card":3}`)}
	MaskIncident(mask.New(nil), &i)
	require.Equal(t, "card=1", i.Message)
	MaskIncident(mask.New([]string{"card"}), &i)
	require.Equal(t, []string{"card=***", "no card=***", `{"card":"***"}`}, []string{i.Message, i.Detail, string(i.Key)})
}
