package targets

import (
	"context"
	"fmt"
	"slices"

	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/status"
)

// ListWith is like List, but also uses v, the merged status reports of the group's members. It adds the targets named there,
// and sets each target's Status.
func (s *Service) ListWith(ctx context.Context, v *status.View, trusted bool) (List, error) {
	reported := map[string]Status{}
	var names []string
	note, known := coverage(v)
	for i := 0; known && i < len(v.Targets); i++ {
		t := &v.Targets[i]
		reported[t.Name] = StatusOf(t, trusted)
		names = append(names, t.Name)
	}
	list, tenants, err := s.list(ctx, names)
	list.PausedTenants = status.PausedTenants(tenants, setup.TenantMask(s.config) || v.TenantMask(trusted))
	list.Note = note
	if known {
		list.TenantBacklogs = v.TenantBacklogs(trusted)
	}
	for i := 0; known && i < len(list.Targets); i++ {
		t := &list.Targets[i]
		t.Status = new(reported[t.Name])
		t.Status.PauseIgnoredBy = v.Ignoring(t.Name) // The view omits an idle redelivery topic.
	}
	unreported := v.Unreachable != "" || slices.ContainsFunc(v.Members, func(m status.Member) bool { return m.State != status.Reporting })
	if unreported && slices.ContainsFunc(list.Targets, func(t Target) bool { return t.Paused }) {
		list.Note += "; it is unknown whether the pauses are in force: repeat scheduler targets pause to have the members confirm one"
	}
	return list, err
}

// coverage returns a note for the user on what the members' status reports in v do not cover. known is false if
// they have no usable figures at all.
func coverage(v *status.View) (note string, known bool) {
	const none = "backlogs and failures are not shown: "
	switch {
	case v.Complete() && (v.Forecast == nil || v.Forecast.Incomplete == 0 && !v.Forecast.TargetsEstimated):
		return "", true
	case v.Complete():
		return "backlogs are estimates, or leave out records that are not read yet", true
	case v.Unreachable != "":
		return none + v.Unreachable, false
	case v.Local != "":
		return none + v.Local, false
	case v.Loading:
		return none + "the members' reports are being read", false
	case !slices.ContainsFunc(v.Members, func(m status.Member) bool { return m.State == status.Reporting }):
		return fmt.Sprintf("%sno member of the group %s reports (see scheduler status)", none, v.Group), false
	}
	return "backlogs and failures are incomplete, because part of the group is unknown (see scheduler status)", true
}
