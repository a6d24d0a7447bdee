package deadletter_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

var noon = time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)

func incident() deadletter.Incident {
	i := deadletter.Incident{
		Position: delay.Position{Topic: "orders-dlq", Partition: 1, Offset: 42}, Group: "0123456789abcdef", State: deadletter.Open, Died: noon,
		Key: []byte("customer-7"), Reason: delay.ReasonMaxRetryExceeded, Detail: "5 attempts are allowed",
		Class: "java.util.concurrent.TimeoutException", Message: "No answer", TargetGroup: "billing", Replay: "r1",
	}
	return i
}

func TestFilterCombinesFieldsWithAND(t *testing.T) {
	key := func(k string) *string { return &k }
	i := incident()
	for name, tt := range map[string]struct {
		f    deadletter.Filter
		want bool
	}{
		"all":                     {deadletter.Filter{}, true},
		"topic":                   {deadletter.Filter{Topics: []string{"carts-dlq", "orders-dlq"}}, true},
		"topics by pattern":       {deadletter.Filter{Topics: []string{"*-dlq"}}, true},
		"another topic":           {deadletter.Filter{Topics: []string{"orders"}}, false},
		"since it died":           {deadletter.Filter{Since: noon}, true},
		"since later":             {deadletter.Filter{Since: noon.Add(1)}, false},
		"until it died":           {deadletter.Filter{Until: noon}, false},
		"until later":             {deadletter.Filter{Until: noon.Add(1)}, true},
		"reason":                  {deadletter.Filter{Reasons: []string{"LOOP", "MAX_RETRY_EXCEEDED"}}, true},
		"another reason":          {deadletter.Filter{Reasons: []string{"LOOP"}}, false},
		"class":                   {deadletter.Filter{Classes: []string{"java.util.concurrent.TimeoutException"}}, true},
		"end of a class":          {deadletter.Filter{Classes: []string{"timeoutexception"}}, true},
		"class by pattern":        {deadletter.Filter{Classes: []string{"*Timeout*"}}, true},
		"part of a class":         {deadletter.Filter{Classes: []string{"Timeout"}}, false},
		"beginning of a group":    {deadletter.Filter{Groups: []deadletter.GroupID{"0123"}}, true},
		"another group":           {deadletter.Filter{Groups: []deadletter.GroupID{"1234"}}, false},
		"target group":            {deadletter.Filter{TargetGroup: "billing"}, true},
		"another target group":    {deadletter.Filter{TargetGroup: "bill"}, false},
		"key":                     {deadletter.Filter{Key: key("customer-7")}, true},
		"part of the key":         {deadletter.Filter{Key: key("customer")}, false},
		"empty key":               {deadletter.Filter{Key: key("")}, false},
		"text in the message":     {deadletter.Filter{Text: "no ANSWER"}, true},
		"text in the detail":      {deadletter.Filter{Text: "attempts"}, true},
		"text that is in neither": {deadletter.Filter{Text: "refused"}, false},
		"state":                   {deadletter.Filter{States: []deadletter.State{deadletter.Open}}, true},
		"another state":           {deadletter.Filter{States: []deadletter.State{deadletter.Replayed}}, false},
		"position":                {deadletter.Filter{Positions: []delay.Position{i.Position}}, true},
		"another position":        {deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq", Partition: 1, Offset: 43}}}, false},
		"all of a topic":          {deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq", Partition: -1, Offset: -1}}}, true},
		"replay":                  {deadletter.Filter{Replay: "r1"}, true},
		"another replay":          {deadletter.Filter{Replay: "r2"}, false},
		"died again":              {deadletter.Filter{DiedAgain: "r1"}, false},
		"two that hold":           {deadletter.Filter{Text: "answer", TargetGroup: "billing"}, true},
		"one of two that holds":   {deadletter.Filter{Text: "answer", TargetGroup: "shipping"}, false},
	} {
		require.NoError(t, tt.f.Validate(), name)
		require.Equal(t, tt.want, tt.f.Match(&i), name)
	}
}

func TestFilterMatchesRecordKeyOf300Bytes(t *testing.T) {
	long := strings.Repeat("k", 300)
	i := deadletter.NewIncident(deadletter.Log{}, &delay.Record{Key: []byte(long)})
	require.True(t, (&deadletter.Filter{Key: &long}).Match(&i))
	null := deadletter.NewIncident(deadletter.Log{}, &delay.Record{})
	require.False(t, (&deadletter.Filter{Key: new(string)}).Match(&null), "null is no empty key")
}

func TestFilterValidationNamesTheInvalidCondition(t *testing.T) {
	for want, f := range map[string]deadletter.Filter{
		`topic "a b" cannot match`:         {Topics: []string{"a b"}},
		`is not before until`:              {Since: noon, Until: noon},
		`error group "012": want`:          {Groups: []deadletter.GroupID{"012"}},
		`error group "ORDERS": want`:       {Groups: []deadletter.GroupID{"ORDERS"}},
		`state "closed": want open`:        {States: []deadletter.State{"closed"}},
		`topic/partition/offset`:           {Positions: []delay.Position{{}}},
		`an empty class or reason selects`: {Reasons: []string{""}},
	} {
		require.ErrorContains(t, f.Validate(), want)
	}
}
