package httpapi

import (
	"context"
	"net/http"
	"regexp"
)

// Role says what the sender of a request may do.
type Role int

// These are the roles. Each has all rights of the roles before it.
const (
	NoRole   Role = iota
	Viewer        // reads everything, payloads included
	Operator      // also makes changes
)

// Identity is the sender of a request, as authenticated by package access.
type Identity struct {
	Role Role
	// User is the name that a trusted proxy has verified. It is empty for the holder of a token.
	User string
}

// verifiedMark is appended to a user name that a trusted proxy has verified. It is part of the recorded name, so that the stores
// need no separate field for it.
const verifiedMark = " (verified)"

var claimsVerified = regexp.MustCompile(`(?i)\(verified\)`)

// By returns the author's name to record with a change. For a user verified by a proxy, that is "NAME (verified)". Otherwise it
// is the name that the request claims, with any "(verified)" in it replaced so that the mark cannot be forged.
func (i Identity) By(claimed string) string {
	if i.User != "" {
		return i.User + verifiedMark
	}
	return claimsVerified.ReplaceAllString(claimed, "(claimed)")
}

type identityKey struct{}

// WithIdentity returns a copy of r for which IdentityOf returns i.
func WithIdentity(r *http.Request, i Identity) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), identityKey{}, i))
}

// IdentityOf returns the sender of an API request. It is the zero Identity if the server authenticates nobody.
func IdentityOf(r *http.Request) Identity {
	i, _ := r.Context().Value(identityKey{}).(Identity)
	return i
}
