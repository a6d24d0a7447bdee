package decide

// LongestUncarried returns the longest delay that carry: auto leaves to a retention, in the retention's unit.
func LongestUncarried[T ~int64](retention T) T { return retention - retention/16 }
