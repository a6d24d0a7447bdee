package store

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"delay-scheduler/service/deadletter"
)

// An error may quote a value without its name, so only its record shows what a mask must hide. The store therefore notes the
// mask of each error, and withholds the error once Options.Mask has another name. Such a mask is called outdated.
//
//   - version.masks lists the masks as JSON. Unlike a table of its own, a restored backup replaces it, and it needs no grant.
//   - incident.mask is an index in that list. 1.1.0 leaves it null, which counts as 0: the first mask that was noted.
//   - cause.heading_log and heading_off point to the incident whose error is the group's heading. Without one, the heading
//     is cause.sample, with mask 0. That column cannot take a new heading, because it is also the message of many incidents.

// masksRow is the row of the table "version" that has the masks.
const masksRow = " where version_id = 1"

func storedMasks(ctx context.Context, t *txn) (masks [][]string, err error) {
	var text string
	if err := one(ctx, t, sqlf("select coalesce(masks, '[]') from version"+masksRow), &text); err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(text), &masks); err != nil {
		return nil, fmt.Errorf("read the column version.masks: %w", err)
	}
	return masks, nil
}

// noteMask returns the index of a mask, which it stores if it is new. Only the ingest calls it: a command may have another
// configuration, and must not decide what the rows of 1.1.0 are masked by.
func noteMask(ctx context.Context, t *txn, names []string) (int64, error) {
	masks, err := storedMasks(ctx, t)
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(masks, func(stored []string) bool { return slices.Equal(stored, names) }); i >= 0 {
		return int64(i), nil
	}
	text, _ := json.Marshal(append(masks, names)) // cannot fail for strings
	_, err = do(ctx, t, sqlf("update version set masks = ?"+masksRow, string(text)))
	return int64(len(masks)), err
}

// outdatedMasks returns the indexes of the stored masks that lack one of the names.
func outdatedMasks(ctx context.Context, t *txn, names []string) (outdated []int64, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	masks, err := storedMasks(ctx, t)
	for i, stored := range masks {
		if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(stored, name) }) {
			outdated = append(outdated, int64(i))
		}
	}
	return outdated, err
}

func (t *txn) isOutdated(mask int64) bool { return slices.Contains(t.outdated, mask) }

// shownClass returns an error's class as it may be shown.
func (t *txn) shownClass(class string, mask int64) string {
	if t.isOutdated(mask) {
		return deadletter.WithheldClass(class)
	}
	return class
}

// searchable returns the SQL condition that an error with this mask may be searched. Otherwise guesses would reveal it.
func (t *txn) searchable(mask string) string {
	if len(t.outdated) == 0 {
		return "1 = 1"
	}
	return mask + " not in " + ids(t.outdated)
}

const (
	// headingOfCause selects from the incident h that is the heading of error group c. Its offset may have been reused.
	headingOfCause = " from incident h where h.log = c.heading_log and h.off = c.heading_off and (select cause from branch where id = h.branch) = c.id"

	// These are SQL expressions for incident i and error group c.
	incidentMask   = "coalesce(i.mask, 0)"
	headingMask    = "coalesce((select h.mask" + headingOfCause + "), 0)"
	headingMessage = "coalesce((select h.message" + headingOfCause + "), c.sample)"
	headingDetail  = "coalesce((select h.detail" + headingOfCause + "), '')"
)

// replaceHeadings gives those of the error groups that lack the incident of their heading one that has their sample.
func replaceHeadings(ctx context.Context, t *txn, causes []int64) error {
	// As in staleSamples, the order and the limit make the database stop at the first match in the index.
	const first = "(select i.COLUMN from incident i where i.branch = b.id and " + hasSample + " order by i.state, i.died, i.log, i.off limit 1)"
	log := strings.Replace(first, "COLUMN", "log", 1)
	off := strings.Replace(first, "COLUMN", "off", 1)
	_, err := do(ctx, t, sqlf("update cause as c set (heading_log, heading_off) ="+
		" (select "+log+", "+off+" from branch b where b.cause = c.id and "+log+" is not null limit 1)"+
		" where c.id in "+ids(causes)+" and not exists (select 1"+headingOfCause+")"))
	return err
}

// Unsearched implements deadletter.Store.
func (s *Store) Unsearched(ctx context.Context, f deadletter.Filter) (n int64, err error) {
	err = s.read(ctx, "count the errors that cannot be searched", func(t *txn) error {
		if len(t.outdated) == 0 {
			return nil
		}
		f.Text = ""
		sc, err := scopeOf(ctx, t, &f)
		if err != nil {
			return err
		}
		return one(ctx, t, sc.incidents(sqlf("select count(*) from ")).add(" and not "+t.searchable(incidentMask)), &n)
	})
	return n, err
}
