package preflight

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// Transactions are the facts about exactly-once delivery.
type Transactions struct {
	Prefix            string // the prefix of the transactional ids
	Interval, Timeout time.Duration
	// Probed means that the check tried to initialise a transactional id. Err is the error, if that failed.
	Probed    bool
	Err       string
	Forbidden bool        // the probe failed because an ACL is missing
	TooLong   bool        // the probe failed because Timeout is above the brokers' limit
	Log       []Partition // the partitions of __transaction_state; empty if it is missing or hidden
}

const (
	keyMaxTimeout  = "transaction.max.timeout.ms"
	keyLogReplicas = "transaction.state.log.replication.factor"
	keyLogInSync   = "transaction.state.log.min.isr"
)

// TransactionSettings returns the keys of Broker.Configs that the exactly-once checks read.
func TransactionSettings() []string { return []string{keyMaxTimeout, keyLogReplicas, keyLogInSync} }

const noTransactions = ": with delivery: exactly-once nothing is sent"

func (j *judge) transactions() {
	t := j.Transactions
	if t == nil {
		return
	}
	explained := j.transactionLog(t)
	limit, known := j.brokerSetting(keyMaxTimeout)
	const lower = "lower transaction.timeout, or raise " + keyMaxTimeout + " on the brokers"
	switch {
	case t.Forbidden:
		j.add(IDAccess, Fail, "transactional-id "+t.Prefix+"*", "WRITE is not allowed"+noTransactions, "grant WRITE on the prefix (scheduler topics acls prints the commands)")
	case known && t.Timeout.Milliseconds() > limit:
		j.add(IDTransactions, Fail, "transaction.timeout", fmt.Sprintf("%s is above the brokers' %s (%s)", Long(t.Timeout), keyMaxTimeout, Long(time.Duration(limit)*time.Millisecond))+noTransactions, lower)
	case t.TooLong:
		j.add(IDTransactions, Fail, "transaction.timeout", Long(t.Timeout)+" is above the brokers' "+keyMaxTimeout+noTransactions, lower)
	case t.Err != "" && !explained:
		j.add(IDTransactions, Fail, "delivery", "transactions do not work ("+t.Err+")"+noTransactions,
			"use brokers that support transactions, with at least "+keyLogReplicas+" of them running, or set delivery: at-least-once")
	case t.Probed && t.Err == "":
		j.add(IDTransactions, Pass, "delivery", fmt.Sprintf("a transaction coordinator accepts the ids %s* with a timeout of %s", t.Prefix, Long(t.Timeout)), "")
	}
	j.writtenSettings()
	j.add(IDIsolation, Unknown, "consumers", fmt.Sprintf("only consumers with isolation.level=read_committed see each record once, and brokers do not report that setting. "+
		"A record waits up to %s for its transaction. After a crash without a restart, those consumers wait up to %s", Long(t.Interval), Long(t.Timeout)),
		"set isolation.level=read_committed in every consumer of the targets and dead-letter topics: the Java client and sarama do not by default")
}

// writtenSettings warns if ACLs keep the scheduler from reading min.insync.replicas of a target or dead-letter topic.
func (j *judge) writtenSettings() {
	topics := slices.Clone(j.Targets)
	for _, d := range j.DeadLetters {
		topics = append(topics, d.Topic)
	}
	for _, t := range topics {
		if t.Err == "" && t.Rights.Known && !t.Rights.Has(opDescribeConfigs) {
			j.add(IDAccess, Warn, "topic "+t.Name, opDescribeConfigs+" is not allowed: a partition below "+keyMinInSync+" can block a transactional id and delay other targets",
				"grant "+opDescribeConfigs+" on it (scheduler topics acls prints the commands)")
		}
	}
}

// transactionLog checks the leaders and replicas of __transaction_state, and reports whether they make transactions fail.
func (j *judge) transactionLog(t *Transactions) (failed bool) {
	const subject = "__transaction_state"
	least, _ := j.brokerSetting(keyLogInSync)
	replicas, known := j.brokerSetting(keyLogReplicas)
	if len(t.Log) > 0 {
		replicas = int64(t.Log[0].Replicas)
		known = true
	}
	switch works := t.Probed && t.Err == ""; {
	case !known:
		return false
	case slices.ContainsFunc(t.Log, func(p Partition) bool { return !p.Leader }):
		j.add(IDTransactionLog, Fail, subject, "a partition has no leader: the members whose transactional ids it stores send nothing", "restart the brokers that host the replicas")
	case !works && len(t.Log) == 0 && replicas > int64(len(j.Brokers)):
		j.add(IDTransactionLog, Fail, subject, fmt.Sprintf("%s is %d and there are %d brokers, so the topic cannot be created", keyLogReplicas, replicas, len(j.Brokers))+noTransactions,
			fmt.Sprintf("add brokers, or set %s=%d and %s=1 on the brokers", keyLogReplicas, len(j.Brokers), keyLogInSync))
	case !works && least > replicas:
		j.add(IDTransactionLog, Fail, subject, fmt.Sprintf("%s is %d and there are %d replicas", keyLogInSync, least, replicas)+noTransactions, "lower "+keyLogInSync+" on the brokers, and "+keyMinInSync+" on the topic")
	case replicas == 1:
		j.add(IDTransactionLog, Warn, subject, "there is one replica: while its broker is down nothing is sent, and losing it can repeat records", "use 3 replicas and "+keyLogInSync+" 2")
		return false
	default:
		j.add(IDTransactionLog, Pass, subject, fmt.Sprintf("%d replicas", replicas), "")
		return false
	}
	return true
}

func (j *judge) brokerSetting(key string) (lowest int64, known bool) {
	for _, b := range j.Brokers {
		if n, err := strconv.ParseInt(b.Configs[key], 10, 64); err == nil && (!known || n < lowest) {
			lowest = n
			known = true
		}
	}
	return lowest, known
}
