package preflight

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func transacting() Facts {
	f := healthy()
	f.Transactions = &Transactions{
		Prefix: "g-forward-", Interval: 50 * time.Millisecond, Timeout: 30 * time.Second, Probed: true,
		Log: []Partition{{Leader: true, Replicas: 3, InSync: 3}},
	}
	maps.Copy(f.Brokers[0].Configs, map[string]string{keyMaxTimeout: "900000", keyLogReplicas: "3", keyLogInSync: "2"})
	for _, t := range []*Topic{&f.Targets[0], &f.DeadLetters[0].Topic} {
		t.Rights.Operations = append(t.Rights.Operations, opDescribeConfigs)
	}
	return f
}

func TestCheckPassesClusterReadyForTransactions(t *testing.T) {
	findings := Judge(transacting())
	require.Equal(t, IDIsolation, findings[0].ID)
	require.Contains(t, findings[0].Do, "read_committed")
	require.Equal(t, Pass, findings[1].Severity)
	require.Equal(t, Pass, only(t, findings, IDTransactions, "delivery").Severity)
}

func TestCheckReportsTransactionProblems(t *testing.T) {
	const unavailable = "the coordinator is not available"
	for name, c := range map[string]struct {
		id       string
		severity Severity
		found    string
		change   func(*Transactions, map[string]string)
	}{
		"ACL":         {IDAccess, Fail, "WRITE is not allowed", func(t *Transactions, _ map[string]string) { t.Err, t.Forbidden = "denied", true }},
		"unsupported": {IDTransactions, Fail, "do not work (EOF)", func(t *Transactions, _ map[string]string) { t.Err = "EOF" }},
		"timeout by the probe": {IDTransactions, Fail, "30s is above", func(t *Transactions, broker map[string]string) {
			t.Err, t.TooLong = "refused", true
			delete(broker, keyMaxTimeout)
		}},
		"timeout by the setting": {IDTransactions, Fail, "(15m)", func(t *Transactions, _ map[string]string) { t.Probed, t.Timeout = false, time.Hour }},
		"small cluster":          {IDTransactionLog, Fail, "is 3 and there are 1 brokers", func(t *Transactions, _ map[string]string) { t.Err, t.Log = unavailable, nil }},
		"no leader":              {IDTransactionLog, Fail, "no leader", func(t *Transactions, _ map[string]string) { t.Log[0].Leader = false }},
		"min isr":                {IDTransactionLog, Fail, "is 2 and there are 1 replicas", func(t *Transactions, _ map[string]string) { t.Err, t.Log[0].Replicas = unavailable, 1 }},
		"one replica":            {IDTransactionLog, Warn, "one replica", func(t *Transactions, _ map[string]string) { t.Log[0].Replicas = 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			f := transacting()
			c.change(f.Transactions, f.Brokers[0].Configs)
			findings := Judge(f)
			require.Equal(t, c.id, findings[0].ID)
			require.Equal(t, c.severity, findings[0].Severity)
			require.Contains(t, findings[0].Found, c.found)
			require.NotEmpty(t, findings[0].Do)
			require.Equal(t, IDIsolation, findings[1].ID)
		})
	}
}

func TestCheckWarnsIfExactlyOnceLacksDescribeConfigsACL(t *testing.T) {
	f := transacting()
	f.Targets[0].Rights.Operations = []string{opWrite}
	worst := Judge(f)[0]
	require.Equal(t, Warn, worst.Severity)
	require.Equal(t, "topic orders", worst.Subject)
	require.Contains(t, worst.Do, opDescribeConfigs)
}
