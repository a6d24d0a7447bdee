package redelivery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
)

// describeAsDead answers DescribeGroups as Kafka does for a share group or a streams group.
func describeAsDead(b *testkafka.FakeCluster) {
	b.ControlKey(int16(kmsg.DescribeGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: req.(*kmsg.DescribeGroupsRequest).Groups[0], State: "Dead"}}
		return resp, nil, true
	})
}

func TestShareAndStreamsGroupsAreNotGone(t *testing.T) {
	for name, c := range map[string]struct {
		protocolType string
		commit       int64
		renamed      bool
		unread       int64
	}{
		"share group":                 {protocolType: "share"},
		"streams group, up to date":   {protocolType: "streams", commit: 2},
		"streams group, left behind":  {protocolType: "streams", commit: 1, unread: 2},
		"streams group of a new name": {protocolType: "streams", commit: 2, renamed: true},
	} {
		t.Run(name, func(t *testing.T) {
			b := testkafka.Fake(t)
			f := newFixture(t, b)
			f.write(f.Name, time.Hour, time.Hour, 0)
			if c.commit > 0 {
				f.commit(f.Group, c.commit)
			}
			describeAsDead(b)
			b.ListGroupsAs(map[string]string{f.Group: c.protocolType})
			if c.renamed {
				f.Group += "-old"
			}

			require.Equal(t, c.unread, f.unread())
			target := ExamineTargets(t.Context(), f.admin, []Topic{f.Topic})[0]
			require.NoError(t, target.Err)
			require.False(t, target.GroupGone)
			require.Equal(t, c.unread > 0, target.Unread)
		})
	}
}

func TestGroupIsGoneIfListGroupsIsDenied(t *testing.T) {
	b := testkafka.Fake(t)
	f := newFixture(t, b)
	f.write(f.Name, 0)
	b.ControlKey(int16(kmsg.ListGroups), func(req kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil, true
	})
	require.EqualValues(t, 1, f.unread())
}

func TestTopicWithoutRecordsCostsNoListOfGroups(t *testing.T) {
	b := testkafka.Fake(t)
	lists := b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListGroups}, Count: -1, Observe: true})
	f := newFixture(t, b)
	f.commit("other", 0)
	require.Zero(t, f.unread())
	require.Zero(t, lists.Hits())
	f.write(f.Name, 0)
	f.unread()
	require.Positive(t, lists.Hits())
}
