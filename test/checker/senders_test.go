package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestCopyAppendedAfterKillMayRepeatOnlyIfItsSenderDied(t *testing.T) {
	const sender, another = 7, 8
	for name, tc := range map[string]struct {
		producer           int64
		lastSend, appended int64 // ms after the kill
		allowed            bool
	}{
		"killed sender, quick broker": {sender, -5, 1, true},
		"killed sender, slow broker":  {sender, -5, 1100, true},
		"sent at the time of death":   {sender, 0, 60_000, true},
		"live sender, quick broker":   {sender, 1, 2, false},
		"live sender, slow broker":    {sender, 9000, 1100, false},
		"another producer was killed": {another, -5, 1, false},
		"sender stopped long before":  {sender, -9000, -8999, false},
	} {
		t.Run(name, func(t *testing.T) {
			w, c := good(1)
			c.record.ProducerID = sender
			kill := c.at - tc.appended
			r := rules{kills: []time.Time{time.UnixMilli(kill)}, window: 2 * time.Second, murmur: javaPartition, partitions: 3}
			r.sends = lastSends{tc.producer: kill + tc.lastSend}
			v := judge(map[int]sourceRecord{1: w}, map[int][]arrived{1: {c, c}}, r)
			require.Equal(t, tc.allowed, v.Kept(), v)
		})
	}
}

func TestLastSendIsReadDespiteLogAppendTime(t *testing.T) {
	t.Parallel()
	o, err := parse([]string{"-parts", "1", "-targets", "1", "-brokers", strings.Join(testkafka.Need(t).Addrs(), ",")})
	require.NoError(t, err)
	r := &run{o: o, id: strconv.FormatUint(o.seed, 36)}
	r.client, err = r.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	require.NoError(t, err)
	defer r.client.Close()
	require.NoError(t, r.createTopics(t.Context()))

	sent := time.Now().Add(-time.Minute)
	got := map[int][]arrived{}
	for n, partition := range []int32{1, 0, 1} {
		sent = sent.Add(time.Second)
		rec := &kgo.Record{Topic: r.target(0), Partition: partition, Timestamp: sent, Value: make([]byte, 1000)}
		require.NoError(t, r.client.ProduceSync(t.Context(), rec).FirstErr())
		got[n] = []arrived{{topic: rec.Topic, partition: partition, offset: rec.Offset, record: rec}}
	}
	sends, err := r.readLastSends(t.Context(), got)
	require.NoError(t, err)
	require.Equal(t, lastSends{got[0][0].record.ProducerID: sent.UnixMilli()}, sends)
}
