package cli

// The image has no CA certificates, and may have no time zones, so the binary embeds both.
// The system's own take precedence.
import (
	_ "time/tzdata"

	_ "golang.org/x/crypto/x509roots/fallback"
)
