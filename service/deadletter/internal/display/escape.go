package display

// Escape writes control and invisible characters as Record shows them.
func Escape(text string) string { return escapeUnprintable(text) }
