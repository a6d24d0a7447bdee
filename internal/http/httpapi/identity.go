package httpapi

import (
	"context"
	"net/http"
	"regexp"
)

// Role says what the sender of a request may do.
type Role int

// The roles. Each includes the one before.
const (
	NoRole   Role = iota
	Viewer        // reads everything, payloads included
	Operator      // also makes changes
)

// Identity is the sender of a request, as package access has established it.
type Identity struct {
	Role Role
	// User is the name that a trusted proxy has verified. It is empty for the holder of a token.
	User string
}

// verifiedMark follows a verified name in the text that is recorded, so no store needs a field for it.
const verifiedMark = " (verified)"

var claimsVerified = regexp.MustCompile(`(?i)\(verified\)`)

// By returns the name to record with a change: the verified one as "NAME (verified)", or else the name that the
// request claims, which cannot have that mark.
func (i Identity) By(claimed string) string {
	if i.User != "" {
		return i.User + verifiedMark
	}
	return claimsVerified.ReplaceAllString(claimed, "(claimed)")
}

type identityKey struct{}

// WithIdentity returns a copy of r that IdentityOf answers with i.
func WithIdentity(r *http.Request, i Identity) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), identityKey{}, i))
}

// IdentityOf returns the sender of an API request. It is the zero Identity if the server authenticates nobody.
func IdentityOf(r *http.Request) Identity {
	i, _ := r.Context().Value(identityKey{}).(Identity)
	return i
}
