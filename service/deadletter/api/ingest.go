package api

import (
	"context"
	"errors"
	"net/http"
	"strconv"

	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/http/httpapi"
)

// WarningHeader is the HTTP response header that warns that results may be incomplete. It is set on every response while dead
// letters may be missing from the store. It is not a JSON field, because several responses are arrays.
const WarningHeader = "Dead-Letters-Warning"

// maxWarning is the maximum length of a WarningHeader in characters. Even escaped, it fits the 4 KiB header limit of proxies.
const maxWarning = 350

var errNoCheck = errors.New("the server does not report the status of ingest")

func (s *Server) warn(r *http.Request, h http.Header) {
	if s.options.Ingest == nil {
		return
	}
	if text := []rune(s.options.Ingest(r.Context()).Warning()); len(text) > 0 {
		quoted := strconv.QuoteToASCII(string(text[:min(len(text), maxWarning)]))
		h.Set(WarningHeader, quoted[1:len(quoted)-1])
	}
}

func (s *Server) ingest(r *http.Request) (any, error) {
	if err := httpapi.NoQuery(r); err != nil {
		return nil, err
	}
	if s.options.Ingest == nil {
		return unknownIngest(errNoCheck), nil
	}
	return s.options.Ingest(r.Context()), nil
}

// CheckIngest implements deadletter.IngestChecker.
func (c *client) CheckIngest(ctx context.Context) deadletter.IngestStatus {
	ctx, cancel := context.WithTimeout(ctx, 2*deadletter.IngestCheckTimeout)
	defer cancel()
	status, err := get[deadletter.IngestStatus](ctx, c, "/ingest", nil)
	if err != nil {
		return unknownIngest(err)
	}
	return status
}

func unknownIngest(why error) deadletter.IngestStatus {
	return deadletter.IngestStatus{State: deadletter.IngestUnknown, Detail: why.Error()}
}
