package store

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"

	"delay-scheduler/service/deadletter"
)

// A snapshot is the read position of every partition, encoded as pairs of row id and offset: "1:40,2:7,". An incident is
// in the snapshot if its offset is below its partition's position. That is exact, because positions and incidents are
// written in one transaction. A timestamp would not work as a snapshot, because a lagging reader stores old dead letters.

// noLogs is the snapshot of an empty store. It cannot be "", because an empty Filter.Snapshot selects everything.
const noLogs = ","

type readPosition struct{ log, next int64 }

func readPositions(ctx context.Context, t *txn) ([]readPosition, error) {
	return all(ctx, t, sqlf("select id, next from log where next > 0 order by id"), func(row *sql.Rows) (p readPosition, err error) {
		err = row.Scan(&p.log, &p.next)
		return p, err
	})
}

// Snapshot implements deadletter.Browser.
func (s *Store) Snapshot(ctx context.Context) (string, error) {
	var text []byte
	err := s.read(ctx, "look up the read positions", func(t *txn) error {
		positions, err := readPositions(ctx, t)
		for _, p := range positions {
			text = fmt.Appendf(text, "%d:%d,", p.log, p.next)
		}
		return err
	})
	if err == nil && len(text) == 0 {
		return noLogs, nil
	}
	return string(text), err
}

var errSnapshot = fmt.Errorf("%w: the snapshot did not come from an incident store", deadletter.ErrRequest)

func parseSnapshot(text string) (map[int64]int64, error) {
	positions := map[int64]int64{}
	for _, pair := range strings.FieldsFunc(text, func(c rune) bool { return c == ',' }) {
		left, right, _ := strings.Cut(pair, ":")
		log, err1 := strconv.ParseInt(left, 10, 64)
		next, err2 := strconv.ParseInt(right, 10, 64)
		if err1 != nil || err2 != nil || next < 0 {
			return nil, errSnapshot
		}
		positions[log] = next
	}
	return positions, nil
}

// snapshotCondition excludes the incidents that were stored after the filter's snapshot. It returns nil if there
// are none, so that queries can still use the precomputed counts.
func snapshotCondition(ctx context.Context, t *txn, f *deadletter.Filter) (condition, error) {
	if f.Snapshot == "" {
		return nil, nil
	}
	then, err := parseSnapshot(f.Snapshot)
	if err != nil {
		return nil, err
	}
	now, err := readPositions(ctx, t)
	var cases []byte
	for _, p := range now {
		if p.next > then[p.log] {
			cases = fmt.Appendf(cases, " when %d then i.off < %d", p.log, then[p.log])
		}
	}
	if len(cases) == 0 {
		return nil, err
	}
	return func(q *query) { q.add("case i.log" + string(cases) + " else true end") }, err
}
