package edit

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestF87PrecheckEditKeepsDigitsOfRoundedNumbers(t *testing.T) {
	for _, c := range []struct{ name, old, edited, want string }{
		{"an id and an amount", `{"id":1541815603606036481,"a":12.50,"s":"x"}`, `{"id":1541815603606036500,"a":12.5,"s":"y"}`, `{"id":1541815603606036481,"a":12.50,"s":"y"}`},
		{
			"other ways to print a double", `[1541815603606036481,1541815603606036481,0.1,12.00,1E2,-0.0,1e400,1e-400,"x"]`,
			`[1.5418156036060365e+18,1541815603606036480,0.10000000000000001,12,100.0,0,1.7976931348623157e+308,0,"y"]`,
			`[1541815603606036481,1541815603606036481,0.1,12.00,1E2,-0.0,1e400,1e-400,"y"]`,
		},
		{"nothing else changed", `{ "id": 1541815603606036481 }`, `{"id":1541815603606036500}`, `{ "id": 1541815603606036481 }`},
		{"two fields with one double", `{"a":9007199254740993,"b":9007199254740992}`, `{"b":9007199254740992,"a":9007199254740992,"c":1}`, `{"b":9007199254740992,"a":9007199254740993,"c":1}`},
		{"renamed and wrapped", `{"id":1541815603606036481,"a":12.50}`, `{"v":{"n":1541815603606036500,"b":12.5}}`, `{"v":{"n":1541815603606036481,"b":12.50}}`},
		{"copied", `{"id":1541815603606036481,"of":0}`, `{"id":1541815603606036500,"of":1541815603606036500}`, `{"id":1541815603606036481,"of":1541815603606036481}`},
		{
			"sorted and filtered items", `[{"id":1541815603606036481,"a":2.00},{"id":2541815603606036482,"a":1.00},{}]`,
			`[{"id":2541815603606036500,"a":1},{"id":1541815603606036500,"a":2}]`, `[{"id":2541815603606036482,"a":1.00},{"id":1541815603606036481,"a":2.00}]`,
		},
		{
			"exact ids beside a double", `[{"id":1541815603606036480,"n":1},{"id":1541815603606036481,"n":2}]`,
			`[{"id":1541815603606036481,"n":3},{"id":1541815603606036480,"n":4}]`, `[{"id":1541815603606036481,"n":3},{"id":1541815603606036480,"n":4}]`,
		},
		{
			"one changed item", `[{"id":1541815603606036481,"s":"b"},{"id":1541815603606036482,"s":"a"}]`,
			`[{"id":1541815603606036500,"s":"b"},{"id":1541815603606036500,"s":"c"}]`, `[{"id":1541815603606036481,"s":"b"},{"id":1541815603606036482,"s":"c"}]`,
		},
		{"every item changed", `[{"a":1.00,"n":-2},{"a":3.00,"n":-4}]`, `[{"a":1,"n":2},{"a":3,"n":4}]`, `[{"a":1.00,"n":2},{"a":3.00,"n":4}]`},
		{
			"an unchanged list", `{"ids":[1541815603606036481,1541815603606036482],"n":1}`, `{"ids":[1541815603606036500,1541815603606036500],"n":2}`,
			`{"ids":[1541815603606036481,1541815603606036482],"n":2}`,
		},
		{"JSON in a string", `{"s":"{\"id\":1541815603606036481,\"n\":1}"}`, `{"s":"{\"id\":1541815603606036500,\"n\":2}"}`, `{"s":"{\"id\":1541815603606036481,\"n\":2}"}`},
		{"a changed sign", `{"a":-12.50,"id":-1541815603606036481}`, `{"a":12.5,"id":1541815603606036500}`, `{"a":12.50,"id":1541815603606036481}`},
		{"an exact change", `{"id":1541815603606036481,"a":12.5,"b":12.50}`, `{"id":1541815603606036482,"a":12.50,"b":12.51}`, `{"id":1541815603606036482,"a":12.50,"b":12.51}`},
		{"a new small integer", `{"rate":1.0}`, `{"rate":1,"count":1}`, `{"rate":1.0,"count":1}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			out, _, err := apply(t, Editor{}, delay.Outgoing{Value: []byte(c.old)}, Change{Text: &c.edited, Unmasked: true})
			require.NoError(t, err)
			require.Equal(t, c.want, string(out.Value))
		})
	}
}

func TestPrecheckEditIsRefusedIfRoundedNumberHasSeveralOriginals(t *testing.T) {
	old := delay.Outgoing{Value: []byte(`[{"card":1541815603606036481,"n":1},{"card":1541815603606036482,"n":2}]`)}
	for _, edited := range []string{`[{"card":1541815603606036500,"n":2},{"card":1541815603606036500,"n":1}]`, `[1541815603606036500]`} {
		_, _, err := apply(t, masked, old, Change{Text: &edited, Unmasked: true})
		require.ErrorAs(t, err, new(Refusal))
		require.ErrorContains(t, err, "rounded")
		require.NotContains(t, err.Error(), "15418")
	}
}

func TestOperatorsEditSendsNumbersAsWritten(t *testing.T) {
	out, differences, err := apply(t, Editor{}, delay.Outgoing{Value: []byte(`{"n":3.0}`)}, Change{Text: new(`{"n":3}`)})
	require.NoError(t, err)
	require.Equal(t, `{"n":3}`, string(out.Value))
	require.Equal(t, "changed value.n: 3.0 > 3", differences)
}

// FuzzRoundedNumber checks that a number which passes through a double is sent as it was.
func FuzzRoundedNumber(f *testing.F) {
	for _, number := range []string{"1541815603606036481", "12.50", "-0.0", "1e23", "0.1234567890123456789012345678901", "5e-324"} {
		f.Add(number)
	}
	f.Fuzz(func(t *testing.T, number string) {
		var double *float64
		if json.Unmarshal([]byte(number), &double) != nil || double == nil {
			return
		}
		old := []byte(`[` + number + `,"x"]`)
		edited, err := json.Marshal([]any{double, "y"})
		require.NoError(t, err)
		_, differences, err := apply(t, Editor{}, delay.Outgoing{Value: old}, Change{Text: new(string(edited)), Unmasked: true})
		require.NoError(t, err)
		require.Equal(t, `changed value[1]: "x" > "y"`, differences)
	})
}
