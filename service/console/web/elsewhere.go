package web

import (
	"errors"
	"net/http"
	"strconv"
)

const (
	triesParameter = "try"
	// maxTries is the most redirects of one request in search of the right process. Go's HTTP client follows fewer than 10
	// redirects, and browsers 20.
	maxTries = 8
)

var errElsewhere = &Problem{Status: http.StatusTemporaryRedirect, Err: errors.New("another process must answer")}

// Elsewhere returns an error that makes the browser repeat the request, so that a load balancer can pass it to another process.
// Use it when the request is about background work, such as a replay, that runs in another process. It returns nil after
// maxTries repetitions.
func (r *Request) Elsewhere() error {
	if r.tries >= maxTries {
		return nil
	}
	return errElsewhere
}

// takeTries reads how often the request was already repeated (see Elsewhere) into r.tries. It removes that count from the URL,
// so that links on the page do not inherit it.
func (r *Request) takeTries() {
	query := r.URL.Query()
	if !query.Has(triesParameter) {
		return
	}
	tries, _ := strconv.Atoi(query.Get(triesParameter)) // An invalid number counts as 0.
	r.tries = max(tries, 0)
	query.Del(triesParameter)
	r.Form.Del(triesParameter)
	r.URL.RawQuery = query.Encode()
}

func repeatRequest(w http.ResponseWriter, r *Request) {
	query := r.URL.Query()
	query.Set(triesParameter, strconv.Itoa(r.tries+1))
	w.Header().Set("Location", LinkQuery(r.URL.Path, query))
	w.Header().Set("Connection", "close") // A Kubernetes Service picks a pod per connection, so force a new one.
	w.WriteHeader(http.StatusTemporaryRedirect)
}
