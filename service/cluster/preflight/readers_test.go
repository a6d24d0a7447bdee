package preflight

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIncompleteSearchForRetryReadersIsUnknown(t *testing.T) {
	f := healthy()
	f.RetryReaders = &ReaderSearch{}
	require.Equal(t, Pass, only(t, Judge(f), IDRetryReader, "retry topics").Severity)

	f.Security.Secured = true
	f.Cluster.Operations = nil
	require.Equal(t, Unknown, only(t, Judge(f), IDRetryReader, "retry topics").Severity)

	f = healthy()
	f.RetryReaders = &ReaderSearch{Err: "timeout", Found: []Reader{{Topic: "orders-retry", Group: "audit", Subscribed: true}}}
	require.Equal(t, Unknown, only(t, Judge(f), IDRetryReader, "retry topics").Severity)
	require.Equal(t, Warn, only(t, Judge(f), IDRetryReader, "orders-retry").Severity)
}
