package alert

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/internal/base/wait"
)

// The HTTP headers of a webhook request. The signature is the hexadecimal HMAC-SHA256 of the timestamp, a dot
// and the body; docs/reference/dead-letters.md#signatures shows how to verify it.
const (
	HeaderID        = "X-Dead-Letters-Id"        // the same for every attempt, so that receivers can deduplicate
	HeaderTimestamp = "X-Dead-Letters-Timestamp" // epoch seconds of the attempt
	HeaderSignature = "X-Dead-Letters-Signature" // sha256=...
)

const (
	postTimeout = 10 * time.Second
	// minPause and maxPause bound the exponential backoff between retries. Jitter shortens a pause by up to half.
	minPause = time.Second
	maxPause = time.Minute
	// maxDrain is how many bytes of a response are read, so that its connection can be reused.
	maxDrain = 64 << 10
)

type webhook struct {
	url, secret func() string
	format      format
	client      *http.Client
}

// newWebhook returns nil if no URL is configured. It validates the format and the template even then.
func newWebhook(o Options) (*webhook, error) {
	format, err := newFormat(o)
	if err != nil || o.URL == nil {
		return nil, err
	}
	w := &webhook{url: o.URL, secret: o.Secret, format: format, client: &http.Client{Transport: o.Transport}}
	if w.client.Transport == nil {
		w.client.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute}
	}
	// Do not follow redirects: alerts must go only to the configured URL, and most redirects would drop the body.
	w.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return w, nil
}

type attempt struct {
	err   error // nil: the receiver accepted the message
	again bool  // a retry may succeed
	after time.Duration
}

// pause returns the wait before the next attempt: the backoff with jitter, or Retry-After if that is longer.
func (a attempt) pause(tries int) time.Duration {
	return max(a.after, wait.Jitter(wait.Backoff(minPause, maxPause, tries)))
}

// post sends one request. Its error contains no part of the URL, which may be a secret.
func (w *webhook) post(ctx context.Context, id string, body []byte) attempt {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	target := w.url()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, bytes.NewReader(body))
	if err != nil {
		return attempt{err: errNoURL}
	}
	w.sign(req.Header, id, body, time.Now())
	resp, err := w.client.Do(req)
	if err != nil {
		return attempt{err: redactURL(req.URL, err), again: true}
	}
	defer func() { _ = resp.Body.Close() }() // The body was only read.
	answer, _ := io.ReadAll(io.LimitReader(resp.Body, maxDrain))
	a := classify(resp, time.Now())
	if reason := strings.TrimSpace(string(answer)); a.err != nil && shortWord.MatchString(reason) && !strings.Contains(target, reason) {
		a.err = fmt.Errorf("%w: %s", a.err, reason)
	}
	return a
}

// shortWord matches a reason such as Slack's channel_not_found. Other responses may quote the URL or the alert.
var shortWord = regexp.MustCompile(`^[A-Za-z][A-Za-z_-]{1,63}$`)

func (w *webhook) sign(h http.Header, id string, body []byte, now time.Time) {
	stamp := strconv.FormatInt(now.Unix(), 10)
	h.Set("Content-Type", "application/json")
	h.Set("User-Agent", "delay-scheduler")
	h.Set(HeaderID, id)
	h.Set(HeaderTimestamp, stamp)
	if w.secret == nil || w.secret() == "" {
		return
	}
	mac := hmac.New(sha256.New, []byte(w.secret()))
	mac.Write([]byte(stamp + "."))
	mac.Write(body)
	h.Set(HeaderSignature, "sha256="+hex.EncodeToString(mac.Sum(nil)))
}

var (
	errNoURL    = errors.New("the address is not a valid URL")
	errRedirect = errors.New("redirects are not followed: configure the webhook's final URL")
)

// classify decides from a response's status whether the message was accepted and whether to retry.
func classify(resp *http.Response, now time.Time) attempt {
	said := fmt.Errorf("the webhook returned %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	switch code := resp.StatusCode; {
	case code < 300:
		return attempt{}
	case code < 400:
		return attempt{err: errRedirect}
	case code == http.StatusRequestTimeout, code == http.StatusTooManyRequests, code >= 500:
		return attempt{err: said, again: true, after: retryAfter(resp.Header.Get("Retry-After"), now)}
	}
	return attempt{err: said}
}

// retryAfter parses a Retry-After header, which has seconds or a date. It returns 0 for any other text.
func retryAfter(v string, now time.Time) time.Duration {
	if s, err := strconv.ParseUint(v, 10, 31); err == nil {
		return time.Duration(s) * time.Second
	}
	if at, err := http.ParseTime(v); err == nil {
		return max(0, at.Sub(now))
	}
	return 0
}

// redactURL removes the URL and its host from an error, because the URL may be a secret.
func redactURL(u *url.URL, err error) error {
	if about, ok := errors.AsType[*url.Error](err); ok {
		err = about.Err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the webhook did not answer within %v", postTimeout)
	}
	return errors.New(strings.ReplaceAll(err.Error(), u.Hostname(), "<webhook host>"))
}
