package scheduler

// TenantBacklogs returns the n largest backlogs of tenants, largest first.
func (s *Scheduler) TenantBacklogs(n int) []TenantBacklog { return nil }
