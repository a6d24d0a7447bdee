package schedulertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// client calls the scheduler's HTTP API.
type client struct {
	http    *http.Client
	url     string
	token   string
	timeout time.Duration
}

// withTimeout does not derive from the test's context, so that a test can call the scheduler in a cleanup.
func (c *client) withTimeout() (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(context.Background(), c.timeout, fmt.Errorf("no answer within %v (Options.Timeout)", c.timeout))
}

// call sends body and decodes the answer into result. Either may be nil.
func (c *client) call(method, path string, body map[string]string, result any) error {
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body) // Marshalling strings cannot fail.
	}
	ctx, cancel := c.withTimeout()
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	answer, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return fmt.Errorf("read the answer of %s: %w", path, err)
	case resp.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s (%s)", problemMessage(answer), resp.Status)
	case result == nil:
		return nil
	}
	if err := json.Unmarshal(answer, result); err != nil {
		return fmt.Errorf("decode the answer of %s: %w", path, err)
	}
	return nil
}

func problemMessage(answer []byte) string {
	var problem struct{ Message string }
	if err := json.Unmarshal(answer, &problem); err != nil || problem.Message == "" {
		return string(answer)
	}
	return problem.Message
}
