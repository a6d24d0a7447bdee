package testkafka

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

func serverProperties(s settings, n *node, all []*node) string {
	properties := baseProperties(len(all))
	maps.Copy(properties, addressProperties(n))
	if n.zooKeeper == "" {
		maps.Copy(properties, kraftProperties(n, all))
	} else {
		maps.Copy(properties, zooKeeperProperties(n))
	}
	if len(all) > 1 {
		maps.Copy(properties, failoverProperties())
	}
	maps.Copy(properties, s.properties)
	return formatProperties(properties)
}

func formatProperties(properties map[string]string) string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		fmt.Fprintf(&b, "%s=%s\n", key, properties[key])
	}
	return b.String()
}

func addressProperties(n *node) map[string]string {
	var others strings.Builder
	for _, name := range slices.Sorted(maps.Keys(n.others)) {
		others.WriteString("," + name + "://" + n.others[name])
	}
	listeners := fmt.Sprintf("CLIENT://%s,INTERNAL://%s", n.client, n.internal)
	if n.zooKeeper == "" {
		listeners += ",CONTROLLER://" + n.controller
	}
	advertised := fmt.Sprintf("CLIENT://%s,INTERNAL://%s", n.addr(), n.internal)
	return map[string]string{
		"listeners":                      listeners + others.String(),
		"advertised.listeners":           advertised + others.String(),
		"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"inter.broker.listener.name":     "INTERNAL",
		"log.dirs":                       n.dataDir(),
	}
}

func kraftProperties(n *node, all []*node) map[string]string {
	var voters []string
	for _, voter := range all {
		voters = append(voters, fmt.Sprintf("%d@%s", voter.id, voter.controller))
	}
	return map[string]string{
		"process.roles":             "broker,controller",
		"node.id":                   strconv.Itoa(int(n.id)),
		"controller.quorum.voters":  strings.Join(voters, ","),
		"controller.listener.names": "CONTROLLER",
	}
}

func zooKeeperProperties(n *node) map[string]string {
	return map[string]string{
		"broker.id":                    strconv.Itoa(int(n.id)),
		"zookeeper.connect":            n.zooKeeper,
		"zookeeper.session.timeout.ms": strconv.FormatInt(startTimeout.Milliseconds(), 10),
	}
}

// baseProperties returns the broker settings for tests. They turn off topic auto-creation and the initial
// rebalance delay, and run periodic tasks every second.
func baseProperties(brokers int) map[string]string {
	replicas := strconv.Itoa(brokers)
	return map[string]string{
		// On a busy machine, the nodes may need more than the default minute to start and register.
		"initial.broker.registration.timeout.ms":   strconv.FormatInt(startTimeout.Milliseconds(), 10),
		"auto.create.topics.enable":                "false",
		"default.replication.factor":               replicas,
		"offsets.topic.replication.factor":         replicas,
		"offsets.topic.num.partitions":             strconv.Itoa(offsetsPartitions),
		"transaction.state.log.replication.factor": replicas,
		"transaction.state.log.num.partitions":     "4",
		"transaction.state.log.min.isr":            "1",
		"group.initial.rebalance.delay.ms":         "0",
		"group.min.session.timeout.ms":             "100",
		"log.initial.task.delay.ms":                "500",
		"log.retention.check.interval.ms":          "1000",
		"log.segment.delete.delay.ms":              "1000",
		// Shrink the log cleaner's buffer. The broker would allocate the default 128 MB at start-up, even with nothing to clean.
		"log.cleaner.dedupe.buffer.size": "4194304",
		"num.io.threads":                 "4",
		"num.network.threads":            "2",
	}
}

// failoverProperties returns settings with which a failover takes a few seconds instead of ten or more. They leave
// a margin for a busy machine.
func failoverProperties() map[string]string {
	return map[string]string{
		"broker.heartbeat.interval.ms":          "500",
		"broker.session.timeout.ms":             "4000",
		"controller.quorum.election.timeout.ms": "2000",
		"controller.quorum.fetch.timeout.ms":    "2000",
		"replica.lag.time.max.ms":               "4000",
	}
}

// offsetsPartitions is the partition count of __consumer_offsets. It is enough to spread groups over three nodes.
const offsetsPartitions = 4
