package setup

import (
	"fmt"
	"sync"

	"delay-scheduler/kafka"
)

// clients has the process's client for each way of reaching a cluster. Outside tests there is one.
var clients sync.Map

type clientKey struct {
	settings string
	security *kafka.Security
}

// sharedClient returns the client that all components with these options use.
func sharedClient(o kafka.Options) *kafka.Client {
	key := clientKey{fmt.Sprintf("%q %q %q %v %v", o.Brokers, o.ClientID, o.Version, o.MetadataRefresh, o.ConnectTimeout), o.Security}
	client, ok := clients.Load(key)
	if !ok {
		client, _ = clients.LoadOrStore(key, kafka.NewClient(o))
	}
	return client.(*kafka.Client)
}

// ForgetClient gives later components a new client, which may belong to another cluster.
func ForgetClient(client *kafka.Client) {
	for key := range clients.Range {
		clients.CompareAndDelete(key, client)
	}
}
