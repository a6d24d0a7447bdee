package storecheck

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/service/cluster/status"
)

type service struct{}

func (service) StoreID() string   { return "a" }
func (service) SharesStore() bool { return false }

func member(name, store string, state status.MemberState) status.Member {
	return status.Member{Name: name, State: state, Report: &status.Report{Store: store}}
}

func TestDegradedWhileIncidentStoresDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Check
		var group atomic.Pointer[status.View]
		read := func(context.Context) (*status.View, error) {
			v := group.Load()
			if v.Unreachable != "" {
				return nil, errors.New(v.Unreachable)
			}
			return v, nil
		}
		core, logs := observer.New(zap.WarnLevel)
		after := func(v status.View) string {
			group.Store(&v)
			wait.Sleep(t.Context(), maxPause)
			synctest.Wait()
			for _, d := range c.Troubles() {
				return d.Detail
			}
			return ""
		}
		go c.Run(t.Context(), service{}, read, zap.New(core))
		harmless := []status.Member{
			member("shares", "a", status.Reporting), member("no service", "", status.Reporting),
			member("stopped", "b", status.Stopped), member("dead", "b", status.Silent),
			{Name: "old", State: status.Old},
		}
		other := []status.Member{member("two", "b", status.Reporting)}

		require.Empty(t, after(status.View{Members: harmless}))
		require.Contains(t, after(status.View{Members: harmless, Services: other}), `store "a", but "two" has "b". Each`)
		require.NotEmpty(t, after(status.View{Unreachable: "no broker"}))
		require.NotEmpty(t, after(status.View{Local: "the status topic is unavailable"}))
		require.Contains(t, after(status.View{Members: []status.Member{other[0], other[0], other[0], other[0], other[0]}}), "and 2 more differ")
		require.Empty(t, after(status.View{Members: harmless}))

		require.Zero(t, logs.Len())
		require.Empty(t, after(status.View{Members: harmless, Local: "there is no status topic"}))
		require.Equal(t, 1, logs.FilterMessageSnippet("cannot tell").Len())
	})
}
