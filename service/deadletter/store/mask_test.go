package store

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/service/deadletter"
)

func (d testDB) openMasked(t *testing.T, mask ...string) *Store {
	t.Helper()
	s, err := Open(t.Context(), Options{URL: d.url, Now: d.now, Mask: mask}, zaptest.NewLogger(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func execute(t *testing.T, s *Store, statements string) {
	t.Helper()
	for statement := range strings.SplitSeq(statements, ";") {
		_, err := s.db.ExecContext(t.Context(), statement)
		require.NoError(t, err, statement)
	}
}

const withoutMaskColumns = `alter table version drop column masks; alter table incident drop column mask;
	alter table cause drop column heading_log; alter table cause drop column heading_off`

// quotingAddress gives an incident a message whose error group does not depend on the address.
func quotingAddress(address string) func(*deadletter.Incident) {
	return func(i *deadletter.Incident) { i.Message = `no account for "` + address + `"` }
}

// messages returns the listed messages, newest first.
func messages(t *testing.T, s *Store, f deadletter.Filter) (all []string) {
	t.Helper()
	for _, i := range list(t, s, f) {
		all = append(all, i.Message)
	}
	return all
}

func onlyGroup(t *testing.T, s *Store) deadletter.Group {
	t.Helper()
	groups, err := s.Groups(t.Context(), deadletter.Filter{}, nil)
	require.NoError(t, err)
	require.Len(t, groups, 1)
	return groups[0]
}

func TestErrorIsWithheldOnceMaskHasAnotherName(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		add(t, d.openMasked(t, "card", "holder_name"), died("orders-dlq", 0, about(oldAddress), func(i *deadletter.Incident) { i.Detail = oldAddress }))
		for _, same := range [][]string{nil, {"card"}, {"holderName", "CARD", "card"}} {
			require.Equal(t, []string{"no account for " + oldAddress}, messages(t, d.openMasked(t, same...), deadletter.Filter{}), same)
		}

		s := d.openMasked(t, "card", "email")
		i := list(t, s, deadletter.Filter{})[0]
		require.Equal(t, []string{"java.net.SocketTimeoutException", deadletter.WithheldError, ""}, []string{i.Class, i.Message, i.Detail})
		g := onlyGroup(t, s)
		require.Equal(t, []string{"java.net.SocketTimeoutException", deadletter.WithheldError, ""}, []string{g.Class, g.Pattern, g.Sample})
	})
}

func TestClassOfWithheldErrorIsShownOnlyIfItIsATypesName(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		add(t, d.open(t), died("orders-dlq", 0, func(i *deadletter.Incident) { i.Class = "Bounced: " + oldAddress }))
		s := d.openMasked(t, "email")
		stats, err := s.Stats(t.Context(), deadletter.Filter{})
		require.NoError(t, err)
		bundles, err := s.Bundles(t.Context(), deadletter.Request{}, 3)
		require.NoError(t, err)
		shown := []string{list(t, s, deadletter.Filter{})[0].Class, onlyGroup(t, s).Class, stats.Classes[0].Name, bundles[0].Class}
		require.Equal(t, []string{"***", "***", "***", "***"}, shown)
	})
}

func TestGroupTakesItsHeadingFromItsNextError(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		unmasked := d.open(t)
		first := add(t, unmasked, died("orders-dlq", 0, quotingAddress(oldAddress), aged), died("orders-dlq", 1, quotingAddress(oldAddress), aged))[0].Group

		s := d.openMasked(t, "email")
		news := add(t, s, died("orders-dlq", 2, quotingAddress("***2"), aged), died("orders-dlq", 3, quotingAddress("***3")))
		require.False(t, news[0].New)
		for _, g := range []deadletter.Group{news[0].Group, onlyGroup(t, s)} {
			require.Equal(t, []string{first.Class, first.Pattern, `no account for "***2"`}, []string{g.Class, g.Pattern, g.Sample})
		}
		require.Equal(t, []string{`no account for "***3"`, `no account for "***2"`, deadletter.WithheldError, deadletter.WithheldError},
			messages(t, s, deadletter.Filter{}))
		require.Equal(t, first.Sample, messages(t, unmasked, deadletter.Filter{})[3], "the older rows keep their message")

		add(t, unmasked, died("orders-dlq", 4, quotingAddress(newAddress), aged))
		require.Equal(t, `no account for "***2"`, onlyGroup(t, s).Sample, "after an error with the earlier mask")
		expireAged(t, s)
		require.Equal(t, `no account for "***3"`, onlyGroup(t, s).Sample, "after the heading's incident has expired")
	})
}

func TestHeadingIsWithheldIfItPassesToErrorWithFewerMaskedNames(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.openMasked(t, "email")
		add(t, s, died("orders-dlq", 0, quotingAddress("***"), aged))
		add(t, d.open(t), died("orders-dlq", 1, quotingAddress(newAddress)))
		expireAged(t, s)
		require.Equal(t, deadletter.WithheldError, onlyGroup(t, s).Pattern)
	})
}

func TestTextIsNotSearchedInWithheldErrors(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		ctx := t.Context()
		add(t, d.open(t), died("orders-dlq", 0, quotingAddress(oldAddress)), died("orders-dlq", 1), died("orders-dlq", 2, quotingAddress(oldAddress)))
		s := d.openMasked(t, "email")
		page, err := s.GroupPage(ctx, deadletter.GroupQuery{Filter: deadletter.Filter{Text: oldAddress}, Limit: 10})
		require.NoError(t, err)
		require.Equal(t, []int64{0, 2}, []int64{page.Total, page.Unsearched})

		add(t, s, died("orders-dlq", 3, quotingAddress("***3")))
		for text, want := range map[string][]int64{oldAddress: {}, "no account": {3}, "***3": {3}} {
			require.Equal(t, want, offsets(list(t, s, deadletter.Filter{Text: text})), text)
			page, err := s.GroupPage(ctx, deadletter.GroupQuery{Filter: deadletter.Filter{Text: text}, Limit: 10})
			require.NoError(t, err)
			require.Equal(t, []int64{int64(len(want)), 1}, []int64{page.Total, page.Unsearched}, text)
		}
		for want, f := range map[int64]deadletter.Filter{3: {Text: oldAddress}, 1: {Text: "other", Key: new("order-1")}, 0: {Text: "a", Key: new("order-3")}} {
			n, err := s.Unsearched(ctx, f)
			require.NoError(t, err)
			require.Equal(t, want, n)
		}
		changed, err := s.Change(ctx, deadletter.Change{Action: deadletter.Discard, Filter: deadletter.Filter{Text: "no account"}})
		require.NoError(t, err)
		require.EqualValues(t, 1, changed.Incidents)
	})
}

func TestErrorsStoredWithoutMaskCountAsMaskedByFirstOneThatIngests(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		old := d.open(t)
		add(t, old, died("orders-dlq", 0, about(oldAddress)))
		want := list(t, old, deadletter.Filter{})
		execute(t, old, withoutMaskColumns)

		// Commands with other masks open it first.
		require.Equal(t, want, list(t, d.open(t), deadletter.Filter{}))
		require.Equal(t, want, list(t, d.openMasked(t, "card", "email"), deadletter.Filter{}))

		service := d.openMasked(t, "card")
		_, err := service.Add(t.Context(), []deadletter.Page{{Log: ordersLog, From: 1, Next: 1}})
		require.NoError(t, err)
		require.Equal(t, want, list(t, service, deadletter.Filter{}))
		require.Equal(t, want[0].Message, onlyGroup(t, service).Sample)

		wider := d.openMasked(t, "card", "email")
		require.Equal(t, []string{deadletter.WithheldError}, messages(t, wider, deadletter.Filter{}))
		require.Equal(t, deadletter.WithheldError, onlyGroup(t, wider).Pattern)
		var version int
		require.NoError(t, wider.db.QueryRowContext(t.Context(), "select max(version_id) from version").Scan(&version))
		require.Equal(t, 4, version, "1.1.0 refuses a newer schema")
	})
}

func TestProcessesAddMissingColumnsTogether(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		execute(t, d.open(t), "alter table incident drop column mask; alter table cause drop column heading_off")
		var g errgroup.Group
		for range 4 {
			g.Go(func() error {
				s, err := Open(t.Context(), Options{URL: d.url}, zaptest.NewLogger(t))
				if err != nil {
					return err
				}
				return s.Close()
			})
		}
		require.NoError(t, g.Wait())
		add(t, d.openMasked(t, "email"), died("orders-dlq", 0))
	})
}
