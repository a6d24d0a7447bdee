package mask_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/recordview/mask"
)

func TestMaskHidesSecretFieldsInErrorTextAndRecordKeys(t *testing.T) {
	m := mask.New([]string{"card", "*token*", ""})
	for message, want := range map[string]string{
		"the card was declined":                       "the card was declined",
		"card=4242-4242 was declined":                 "card=***",
		"card: 4242-4242, amount: 5":                  "card: ***, amount: 5",
		`Unexpected end at {"card":"4242-4242","a":1`: `Unexpected end at {"card":***,"a":1`,
		`at "{\"card\":\"4242-4242\",\"a\":1}"`:       `at "{\"card\":***,\"a\":1}"`,
		`{"card":"42\"42-4242","a":1}`:                `{"card":***,"a":1}`,
		`{"card":"4242-42`:                            `{"card":***`,
		`{"card":{"number":"4242-4242"}}`:             `{"card":***}`,
		`{"card": 42424242}`:                          `{"card": ***}`,
		`{"card":""}`:                                 `{"card":***}`,
		"GET /x?access_token=abc&y=1":                 "GET /x?access_token=***&y=1",
		"Card='4242-4242' and CARD = 42":              `Card="***" and CARD = ***`,
		`Key (id, "Card")=(1, 42) already exists.`:    `Key (id, "Card")=(***) already exists.`,
		"Key (discard)=(1) already exists.":           "Key (discard)=(1) already exists.",
		"discard=1":                                   "discard=1",
		"card=":                                       "card=***",
	} {
		require.Equal(t, want, m.Redact(message))
	}
	for key, want := range map[string]string{
		"customer-7":           "customer-7",
		`{"id":7,"card":"42"}`: `{"id":7,"card":"***"}`,
		`{"id":"card"}`:        `{"id":"card"}`,
		`{"id":7,"card":"4`:    `"***"`,
	} {
		require.Equal(t, want, string(m.Key([]byte(key), 256)))
	}
	require.Equal(t, "card=1", mask.New(nil).Redact("card=1"))
}

func TestMaskHidesProtobufExtensionFieldsInJSON(t *testing.T) {
	got := mask.New([]string{"card"}).InPlace([]byte(`{"[bank.card]":"4111","[card]":"4111","[card.kind]":"visa","bank.card":1}`))
	require.JSONEq(t, `{"[bank.card]":"***","[card]":"***","[card.kind]":"visa","bank.card":1}`, string(got))
}
