package web

import (
	"errors"
	"net/http"
	"strconv"
)

const (
	triesParameter = "try"
	// maxTries is how often one request is redirected. Go's HTTP client follows fewer than 10 redirects, and browsers 20.
	maxTries = 8
)

var errElsewhere = &Problem{Status: http.StatusTemporaryRedirect, Err: errors.New("another process must answer")}

// Elsewhere returns the error that makes the browser repeat the request, so that a load balancer can pass it to another process. It
// is for work that only the process which started it can show or stop. It returns nil if the request was repeated too often.
func (r *Request) Elsewhere() error {
	if r.tries >= maxTries {
		return nil
	}
	return errElsewhere
}

// takeTries moves the number of repetitions out of the URL, so that the page's links start from zero.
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
	w.Header().Set("Connection", "close") // A Kubernetes Service chooses a pod for each connection.
	w.WriteHeader(http.StatusTemporaryRedirect)
}
