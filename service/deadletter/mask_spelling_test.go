package deadletter

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
)

var personalMask = []string{"email", "holder_name"}

// personal matches any spelling of the masked values below.
const personal = `(?i)jane|rgen|ller`

func TestMaskedValueIsHiddenInAnotherSpelling(t *testing.T) {
	for quoted, want := range map[string]string{
		"GET /users?q=jane.doe%2Bshop%40example.com&page=1": "GET /users?q=***hidden***&page=1",
		"GET /users/J%C3%BCrgen+M%c3%bcller: 404":           "GET /users/***hidden***: 404",
		"next=J%25C3%25BCrgen%2520M%25C3%25BCller":          "next=***hidden***",
		`no account "J\u00fcrgen M\u00FCller"`:              `no account "***hidden***"`,
		`body "{\"who\":\"J\\u00fcrgen M\\u00fcller\"}"`:    `body "{\"who\":\"***hidden***\"}"`,
		"JANE.DOE+SHOP@EXAMPLE.COM is blocked":              "***hidden*** is blocked",
		"JÜRGEN MÜLLER is blocked":                          "***hidden*** is blocked",
		"no login JürgenMüller":                             "no login ***hidden***",
		"holder-name: Jane Roe, total: 12":                  "holder-name: ***, total: 12",
	} {
		t.Run(quoted, func(t *testing.T) {
			rec := failureOf("k", 1, "last-error-msg", quoted, "error-stack", "Error: "+quoted+"\n\tat Pay.run")
			rec.Value = []byte(`{"email":"jane.doe+shop@example.com","holder_name":"Jürgen Müller"}`)
			require.Equal(t, want, requireHidden(t, personalMask, &rec, personal).Message)

			rec = failureOf("k", 1, "last-error-msg", quoted, "email", "jane.doe+shop@example.com", "Holder-Name", "Jürgen Müller")
			requireHidden(t, personalMask, &rec, personal)
		})
	}
}

func TestFieldOfJSONHeaderIsHiddenInError(t *testing.T) {
	for _, header := range [][2]string{
		{"customer", `{"id":"customer-7","email":"jane@example.com"}`},
		{"customer", inStrings(`{"email":"jane@example.com"}`, 1)},
		{"email", `{"work":["jane@example.com"]}`},
		{"login", `{"user":"customer-7","password":"jane@example.com"}`},
	} {
		rec := failureOf("k", 1, header[0], header[1], "last-error-msg", "customer-7: jane@example.com has bounced")
		require.Equal(t, "customer-7: ***hidden*** has bounced", requireHidden(t, personalMask, &rec, personal).Message, header)
	}
}

func TestMaskedValueIsHiddenInErrorsClass(t *testing.T) {
	for class, want := range map[string]string{
		"Bounced:jane@example.com":  "Bounced:***hidden***",
		"NoAccountForJaneDoeError":  "NoAccountFor***hidden***Error",
		"Bounced(email=jane@other)": "Bounced(email=***)",
		"Blocked jane-the-header":   "Blocked ***",
		"shop.JaneDoe":              "shop.***hidden***",
		"jane@example.com.Error":    "***hidden***.Error",
		"Email::Bounced":            "Email::Bounced",
	} {
		t.Run(class, func(t *testing.T) {
			rec := failureOf("k", 1, "last-error-class", class, "last-error-msg", "no", "email", "jane-the-header")
			rec.Value = []byte(`{"email":"jane@example.com","holder_name":"Jane Doe"}`)
			require.Equal(t, want, requireHidden(t, personalMask, &rec, personal).Class)
			require.False(t, newMatcher(&Filter{Classes: []string{"*jane*"}}, Log{}, mask.New(personalMask)).prefilter(&rec))
		})
	}
}

func TestExceptionKeepsItsNameIfMaskedValueIsWordOfIt(t *testing.T) {
	patterns := []string{"*_id"}
	for class, word := range map[string]string{
		"com.shop.ShippingException":         "shipping",
		"com.stripe.exception.CardException": "stripe",
		"shop.DefaultPaymentError":           "default",
	} {
		t.Run(class, func(t *testing.T) {
			other := failureOf("k", 1, "last-error-class", class, "last-error-msg", "no")
			inValue := other
			inValue.Value = []byte(`{"tenant_id":"` + word + `"}`)
			inHeader := failureOf("k", 1, "last-error-class", class, "last-error-msg", "no", "tenant-id", word)
			for _, rec := range []*delay.Record{&inValue, &inHeader} {
				got := requireHidden(t, patterns, rec, personal)
				require.Equal(t, class, got.Class)
				require.Equal(t, requireHidden(t, patterns, &other, personal).Group, got.Group)
				require.True(t, newMatcher(&Filter{Classes: []string{class}}, Log{}, mask.New(patterns)).prefilter(rec))
			}
		})
	}
}

func TestScanDoesNotTakeClassFromRecordWithOtherSecrets(t *testing.T) {
	scan := newMatcher(&Filter{}, Log{}, mask.New(personalMask))
	for _, c := range [][2]string{{"Somebody Else", "NoJaneDoe"}, {"Jane Doe", "No***hidden***"}, {"Somebody Else", "NoJaneDoe"}} {
		rec := failureOf("k", 1, "last-error-class", "NoJaneDoe")
		rec.Value = []byte(`{"holder_name":"` + c[0] + `"}`)
		require.True(t, scan.prefilter(&rec))
		require.Equal(t, c[1], scan.cause().group.class)
	}
}

func TestPrechecksReasonHidesMaskedValueOfItsRecord(t *testing.T) {
	out := delay.Outgoing{Value: []byte(`{"holder_name":"Jane Doe"}`)}
	require.Equal(t, "precheck: ***hidden*** has paid", maskRejection(mask.New(personalMask), "precheck: JANE DOE has paid", &out))
}
