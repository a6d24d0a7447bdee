package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"

	"delay-scheduler/service/http/httpapi"
)

// CallDev sends a request to a route of "scheduler dev --test-clock", and decodes the response into answer. It posts body, unless
// that is nil.
func CallDev(ctx context.Context, q HealthQuery, path string, body, answer any) error {
	req, err := newGet(ctx, q.URL+path, q.Token)
	if err != nil {
		return err
	}
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return err
		}
		req.Method = http.MethodPost
		req.Body = io.NopCloser(bytes.NewReader(text))
		req.Header.Set("Content-Type", "application/json")
	}
	client, err := q.client()
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("nothing listens at %s: start scheduler dev --test-clock, and pass the file that it prints with -c", q.URL)
	}
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	var problem httpapi.Problem
	switch {
	case resp.StatusCode == http.StatusOK:
		return json.NewDecoder(resp.Body).Decode(answer)
	case resp.StatusCode == http.StatusNotFound:
		return fmt.Errorf("the process at %s has no test clock: start it as scheduler dev --test-clock", q.URL)
	case resp.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s refuses the token: pass that of dev with --token-file, or in SCHEDULER_HTTP_TOKEN", q.URL)
	case json.NewDecoder(resp.Body).Decode(&problem) == nil && problem.Message != "":
		return errors.New(problem.Message)
	}
	return fmt.Errorf("%s answers %s: is this scheduler dev?", q.URL, resp.Status)
}
