package config

import (
	"cmp"
	"math"
	"reflect"
	"time"
)

const (
	day           = 24 * time.Hour
	kib           = 1 << 10
	mib           = 1 << 20
	gib           = 1 << 30
	maxAttempts   = 5
	attemptsUnset = math.MinInt
)

// Default returns the configuration that Load gives for an empty file.
func Default() *Config {
	c := &Config{
		Kafka: defaultKafka(),
		Group: Group{
			ID: "delay-scheduler", DeriveInstanceID: true, SessionTimeout: 10 * time.Second,
			RebalanceTimeout: time.Minute, RebalanceDrain: 5 * time.Second, CreateTopics: true,
		},
		Targets:        Targets{Allow: []string{"*"}, MaxHops: 10},
		Delivery:       "at-least-once",
		Transaction:    defaultTransaction(),
		Memory:         Memory{Budget: 256 * mib, MaxInFlight: 32 * mib, CacheSize: 2 * gib},
		Forward:        defaultForward(),
		Commit:         Commit{Interval: time.Second, MetadataLimit: 4096, Format: "auto"},
		Status:         Status{Enabled: true},
		Clock:          Clock{MaxSkew: time.Minute, OnJump: "hold"},
		DeadLetters:    defaultDeadLetters(),
		SchemaRegistry: SchemaRegistry{Timeout: 3 * time.Second},
		HTTP:           HTTP{Listen: "127.0.0.1:8080", MetricsPer: "partition"},
		Access:         Access{UserHeader: "X-Forwarded-User", GroupsHeader: "X-Forwarded-Groups"},
		Console:        Console{Enabled: true},
		Log:            Log{Level: "info", Format: "json"},
		Shutdown:       Shutdown{DrainTimeout: 20 * time.Second},
	}
	delays := defaultSource()
	retries := defaultSource()
	delays.Topics = []string{"*-delay"}
	retries.Topics = []string{"*-retry"}
	retries.Retry = new(defaultRetry())
	c.Sources = []Source{delays, retries}
	c.fill()
	return c
}

func defaultSource() Source {
	return Source{Base: "timestamp", Integers: "auto", Names: "key", MaxDelay: 90 * day, Carry: "auto"}
}

// defaultObject returns the defaults of an entry in a list of objects of type t.
func defaultObject(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	if t == reflect.TypeFor[Source]() {
		v.Set(reflect.ValueOf(defaultSource()))
	}
	return v
}

func defaultRetry() Retry {
	return Retry{
		Initial: time.Second, Multiplier: 2, MaxInterval: 5 * time.Minute,
		Jitter: 1, MaxAttempts: attemptsUnset,
		Outage: Outage{Samples: 10, Window: time.Minute, CatchUp: 30 * time.Minute},
	}
}

// fill sets the defaults that depend on other settings.
func (c *Config) fill() {
	c.Transaction.Interval = cmp.Or(c.Transaction.Interval, defaultTransaction().Interval)
	c.Transaction.Timeout = cmp.Or(c.Transaction.Timeout, defaultTransaction().Timeout)
	c.Schedules = c.Schedules.WithDefaults()
	for i := range c.Sources {
		c.Sources[i].fillLadder()
		c.Sources[i].OverdueOrder = c.Sources[i].overdueOrder()
		if r := c.Sources[i].Retry; r != nil {
			r.MaxAttempts = r.Attempts()
		}
	}
}

// Attempts returns the number of retries: max_attempts if set, else the number of steps, else 5.
func (r *Retry) Attempts() int {
	switch {
	case r.MaxAttempts != attemptsUnset:
		return r.MaxAttempts
	case len(r.Steps) > 0:
		return len(r.Steps)
	}
	return maxAttempts
}
