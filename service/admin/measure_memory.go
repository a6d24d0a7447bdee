package admin

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/config"
)

// metricsTimeout limits one request to a scheduler's /metrics, so that a slow response does not cost many memory samples.
const metricsTimeout = 5 * time.Second

const residentMetric = "process_resident_memory_bytes"

// memoryQuery reads the resident memory of running schedulers from their /metrics.
type memoryQuery struct {
	urls   []string
	token  string
	client *http.Client
}

func newMemoryQuery(c *config.Config, addresses []string) (*memoryQuery, error) {
	own, err := OwnHealth(c)
	if err != nil {
		return nil, err
	}
	q := &memoryQuery{token: own.Token}
	if len(addresses) > 0 {
		// Do not require the TLS certificate of the local configuration: schedulers at other addresses have their own.
		own.CertFile = ""
	} else {
		addresses = []string{own.URL}
	}
	for _, a := range addresses {
		u, err := parseAddress(a)
		if err != nil {
			return nil, err
		}
		q.urls = append(q.urls, strings.TrimSuffix(u.String(), "/metrics"))
	}
	q.client, err = own.client()
	return q, err
}

func (q *memoryQuery) describe() string {
	if len(q.urls) == 1 {
		return q.urls[0]
	}
	return fmt.Sprintf("%d processes together", len(q.urls))
}

// total returns the sum of the schedulers' resident memory, in bytes.
func (q *memoryQuery) total(ctx context.Context) (total int64, err error) {
	for _, u := range q.urls {
		n, err := q.resident(ctx, u)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

func (q *memoryQuery) resident(ctx context.Context, address string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, metricsTimeout)
	defer cancel()
	req, err := newGet(ctx, address+"/metrics", q.token)
	if err != nil {
		return 0, fmt.Errorf("query %s: %w", address, err)
	}
	resp, err := q.client.Do(req)
	if err != nil {
		return 0, fmt.Errorf("query the scheduler's memory: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("query %s/metrics: the response is %s", address, resp.Status)
	}
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if value, ok := strings.CutPrefix(lines.Text(), residentMetric+" "); ok {
			f, err := strconv.ParseFloat(value, 64)
			return int64(f), err
		}
	}
	return 0, fmt.Errorf("query %s/metrics: the response has no %s", address, residentMetric)
}
