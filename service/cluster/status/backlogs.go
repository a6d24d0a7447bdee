package status

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

const (
	// MaxTenants is the most backlogs of tenants in a report.
	MaxTenants = 64
	// shownTenants is the most backlogs of tenants in a View.
	shownTenants = 10
)

// TenantBacklog is the number of a tenant's due records that wait for a target, including its retries.
type TenantBacklog struct {
	Target  string `json:"target"`
	Tenant  string `json:"tenant"`           // empty for the records without one
	Hidden  bool   `json:"hidden,omitempty"` // Tenant is not the name, but a digest in a Report and tenant.Hidden in a View
	Waiting int    `json:"waiting"`
	AtLeast bool   `json:"at_least,omitempty"` // Waiting may leave out records
	Paused  bool   `json:"paused,omitempty"`
	Limit   string `json:"limit,omitempty"` // the tenant's own rate, such as 10/s
}

// Name returns the tenant as commands take it, such as hooks/acme.
func (b TenantBacklog) Name() string { return tenant.Join(b.Target, b.Tenant) }

// Pausable reports whether a pause can be offered.
func (b TenantBacklog) Pausable() bool { return b.Tenant != "" && !b.Hidden && !b.Paused }

// State returns a short label for a table.
func (b TenantBacklog) State() string {
	switch {
	case b.Paused:
		return "paused"
	case b.Limit != "":
		return "limited to " + b.Limit
	}
	return "waits for the target"
}

// Digested returns b with a digest for its name. Readers can still add up the members' counts.
func (b TenantBacklog) Digested() TenantBacklog {
	if b.Tenant != "" && !b.Hidden {
		sum := sha256.Sum256([]byte(b.Tenant))
		b.Tenant = hex.EncodeToString(sum[:8])
		b.Hidden = true
	}
	return b
}

// TenantReport has the largest backlogs of tenants in one process. A tenant has an entry for each topic that it waits for.
type TenantReport struct {
	Largest []TenantBacklog `json:"largest,omitempty"`
	More    bool            `json:"more,omitempty"`   // smaller backlogs are left out
	Masked  bool            `json:"masked,omitempty"` // the process masks the header
}

// first returns the report with at most n backlogs.
func (r *TenantReport) first(n int) *TenantReport {
	if r == nil || len(r.Largest) <= n {
		return r
	}
	return &TenantReport{Largest: r.Largest[:n], More: true, Masked: r.Masked}
}

// tenants checks names instead of cleaning them, because a changed name would be another tenant's.
func (v *validator) tenants(r *TenantReport) *TenantReport {
	if r == nil {
		return nil
	}
	for _, b := range r.Largest {
		v.require(delay.ValidTopic(b.Target) && tenant.IsName([]byte(b.Tenant)))
		v.require(b.Limit == clean(b.Limit, maxName))
		v.count(b.Waiting)
	}
	return r.first(MaxTenants)
}

// TenantBacklogs returns the largest backlogs of tenants, summed over the members. An untrusted caller gets no names.
func (v *View) TenantBacklogs(trusted bool) []TenantBacklog {
	reported, complete := v.reportedTenants()
	hide := v.TenantMask(trusted)
	sums := map[string]TenantBacklog{}
	for _, b := range reported {
		if hide {
			b = b.Digested()
		}
		before := sums[b.Name()]
		b.Waiting += before.Waiting
		b.Paused = b.Paused || before.Paused
		b.AtLeast = !complete
		sums[b.Name()] = b
	}
	largest := slices.SortedFunc(maps.Values(sums), func(a, b TenantBacklog) int {
		return cmp.Or(b.Waiting-a.Waiting, cmp.Compare(a.Name(), b.Name()))
	})
	largest = largest[:min(len(largest), shownTenants)]
	for i := range largest {
		largest[i].Tenant = hide.Name(largest[i].Tenant)
	}
	return largest
}

// TenantMask says whether a caller may see the names of tenants. One member's mask is enough, so that a command without the
// configuration obeys it too.
func (v *View) TenantMask(trusted bool) tenant.Mask {
	masks := func(m Member) bool { return m.Report != nil && m.Report.Tenants != nil && m.Report.Tenants.Masked }
	return v.tenantMask || tenant.Mask(!trusted || slices.ContainsFunc(v.Members, masks))
}

// reportedTenants returns the backlogs in the members' current reports, and whether those are all that the group has.
func (v *View) reportedTenants() (all []TenantBacklog, complete bool) {
	// The records of a paused target are not sorted by tenant.
	complete = v.Complete() && v.Totals.Rebuilding == 0 && len(v.Pauses) == 0
	for i := range v.Members {
		m := &v.Members[i]
		if m.State != Reporting || m.Report == nil || m.Totals.Partitions == 0 {
			continue
		}
		// The records of a partition that has moved to another member would be counted twice.
		if m.Report.Tenants == nil || m.Totals.Partitions != len(m.Report.Partitions) {
			complete = false
			continue
		}
		all = append(all, m.Report.Tenants.Largest...)
		complete = complete && !m.Report.Tenants.More
	}
	return all, complete
}
