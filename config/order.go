package config

// KeepsDueOrder reports whether the source's overdue records leave in due order.
func (s *Source) KeepsDueOrder() bool { return s.overdueOrder() == "due" }

// overdueOrder returns overdue_order, or its default. Retries have random due times, so their order is not worth a wait.
func (s *Source) overdueOrder() string {
	switch {
	case s.OverdueOrder != "":
		return s.OverdueOrder
	case s.Retry != nil:
		return "log"
	}
	return "due"
}
