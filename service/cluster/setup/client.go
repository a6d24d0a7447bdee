package setup

import (
	"fmt"
	"sync"

	"delay-scheduler/internal/kafkaio/connection"
)

// clients has the process's client for each way of reaching a cluster. Outside tests there is one.
var clients sync.Map

type clientKey struct {
	settings string
	security *connection.Security
}

// sharedClient returns the client that all components with these options use.
func sharedClient(o connection.Options) *connection.Client {
	key := clientKey{fmt.Sprintf("%q %q %q %v %v", o.Brokers, o.ClientID, o.Version, o.MetadataRefresh, o.ConnectTimeout), o.Security}
	client, ok := clients.Load(key)
	if !ok {
		client, _ = clients.LoadOrStore(key, connection.NewClient(o))
	}
	return client.(*connection.Client)
}

// ForgetClient gives later components a new client, which may belong to another cluster.
func ForgetClient(client *connection.Client) {
	for key := range clients.Range {
		clients.CompareAndDelete(key, client)
	}
}
