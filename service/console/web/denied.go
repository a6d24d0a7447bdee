package web

// The title and the fix of an error that wraps acl.ErrDenied. The error's text names the ACL.
const (
	DeniedTitle = "A Kafka ACL is missing"
	DeniedFix   = "Grant it to the Kafka principal of this process. The command scheduler check lists the others that are missing."
)
