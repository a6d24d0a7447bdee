package tenant

// Hidden stands for a name that must not be shown.
const Hidden = "***"

// Mask says whether the names of tenants are hidden in all output.
type Mask bool

// Name returns a tenant's name as it may be shown.
func (m Mask) Name(name string) string {
	if m && name != "" {
		return Hidden
	}
	return name
}

// Joined returns a result of Join as it may be shown, such as "hooks/***". A topic stays as it is.
func (m Mask) Joined(joined string) string {
	topic, name, _ := Split(joined)
	return Join(topic, m.Name(name))
}
