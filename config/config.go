package config

import "time"

// Config holds every setting. Field tags declare ranges and choices; Validate checks the
// rules that involve several fields.
type Config struct {
	// Kafka configures the connection to the cluster.
	Kafka Kafka `mapstructure:"kafka"`
	// Group configures the consumer group that assigns partitions to processes. Use the same
	// settings on every member, except for instance_id.
	Group Group `mapstructure:"group"`
	// Sources lists the delay and retry topics to read. The first matching source applies. A
	// topic matched only by a pattern is skipped until one of its records shows that it is meant
	// for the scheduler (docs/protocol.md). Dead-letter topics (*-dlq or any dead_letter_topic)
	// and internal topics (__*) are never sources. The list can be set only in the file, where
	// it replaces both default sources, *-delay and *-retry.
	Sources []Source `mapstructure:"sources"`
	// Targets restricts the topics that records may be sent to, and how fast. A source can
	// override allow and deny.
	Targets Targets `mapstructure:"targets"`
	// Memory limits the memory used by pending records.
	Memory Memory `mapstructure:"memory"`
	// Forward configures how due records are produced.
	Forward Forward `mapstructure:"forward"`
	// Commit configures how progress is stored in the consumer group.
	Commit Commit `mapstructure:"commit"`
	// Clock configures the response to clock skew and clock jumps.
	Clock Clock `mapstructure:"clock"`
	// DeadLetters configures the DLQ service, which stores each dead letter as an incident and
	// groups incidents by error (docs/dlq-service.md).
	DeadLetters DeadLetters `mapstructure:"dead_letters"`
	// HTTP configures the server for health, metrics and status.
	HTTP HTTP `mapstructure:"http"`
	// Log configures logging to standard error.
	Log Log `mapstructure:"log"`
	// Shutdown configures the graceful stop.
	Shutdown Shutdown `mapstructure:"shutdown"`

	warnings []string // found by Load beside those that Warnings can find
}

// Kafka configures the connection to the cluster.
type Kafka struct {
	// Brokers lists the bootstrap brokers as host:port. One is enough. List two or three so that
	// the process can start while one is down.
	// Default: [localhost:9092].
	Brokers []string `mapstructure:"brokers"`
	// ClientID identifies the process in broker logs and quotas. Each connection role (group,
	// fetch, produce) appends a suffix.
	// Default: delay-scheduler.
	ClientID string `mapstructure:"client_id"`
	// Version is the Kafka protocol version, 2.8 or later. Empty means 3.9. It rarely needs
	// setting, because each request is downgraded to what the broker supports.
	// Default: empty.
	Version string `mapstructure:"version"`
	// MetadataRefresh is the interval between checks for new topics and partitions. Finding one
	// triggers a rebalance, at most once per refresh.
	// Default: 30s.
	MetadataRefresh time.Duration `mapstructure:"metadata_refresh" range:"1s..1h"`
	// MaxDecompressedBatch limits the decompressed size of one record batch. A larger batch
	// stops its partition, with the degraded reason batch_too_large. Nothing is skipped: raise
	// the limit and restart before retention deletes the batch. Each partition that reads a
	// large batch can use twice the batch's size on top of memory.budget.
	// Default: 256MiB.
	MaxDecompressedBatch Bytes `mapstructure:"max_decompressed_batch" range:"1MiB..1TiB"`
	// TLS encrypts the connections to brokers.
	TLS KafkaTLS `mapstructure:"tls"`
	// SASL configures authentication to the brokers.
	SASL SASL `mapstructure:"sasl"`
}

// Group configures consumer group membership.
type Group struct {
	// ID names the consumer group. Its commits record which records were delivered, so a new id
	// reads every source from the beginning.
	// Default: delay-scheduler.
	ID string `mapstructure:"id"`
	// InstanceID enables static membership. A process that restarts with the same id within
	// session_timeout, even after a kill, gets its partitions back in seconds without a
	// rebalance. If it does not return, its partitions stay unread for session_timeout. Give
	// each process a unique id, such as its pod name. Empty means dynamic membership.
	// Default: empty.
	InstanceID string `mapstructure:"instance_id"`
	// SessionTimeout is how long the group waits for a member's heartbeat. A lower value
	// reassigns partitions sooner after a crash. A higher value tolerates longer network or
	// machine pauses. With instance_id, it must be longer than a restart. By default brokers
	// accept 6s to 30m.
	// Default: 10s.
	SessionTimeout time.Duration `mapstructure:"session_timeout" range:"1s..30m"`
	// RebalanceTimeout is how long a rebalance waits for members to rejoin. A lower value
	// removes a hung member sooner, but may also remove a slow one.
	// Default: 1m.
	RebalanceTimeout time.Duration `mapstructure:"rebalance_timeout" range:"1s..1h"`
	// RebalanceDrain is how long a rebalance waits for in-flight records. The next owner may
	// resend any that are still unacknowledged. A lower value shortens rebalances when a target
	// is slow, but risks more duplicates. It must be below rebalance_timeout.
	// Default: 5s.
	RebalanceDrain time.Duration `mapstructure:"rebalance_drain" range:"0s..1h"`
}

// Source is a set of delay or retry topics and the rules for their records.
type Source struct {
	// Topics lists topic names or patterns. In a pattern, * matches any number of characters and
	// ? matches one.
	// Default: none.
	Topics []string `mapstructure:"topics"`
	// Delay applies to records without a delay or due-time header, as on a fixed-delay topic
	// such as payments.retry.30s. If it is empty, a retry source uses its policy, and any other
	// source dead-letters such records as malformed.
	// Default: empty.
	Delay time.Duration `mapstructure:"delay" range:"1ms..36500d" optional:"true"`
	// Base selects the time that delays count from: the record's timestamp or its origin-time
	// header.
	// Default: timestamp.
	Base string `mapstructure:"base" oneof:"timestamp origin-time"`
	// Targets replaces both global lists for this source, unless both lists here are empty. The
	// rules also apply to derived targets, such as a redelivery topic.
	Targets TargetRules `mapstructure:"targets"`
	// MaxDelay is the longest time allowed between a record's base time and its due time. A
	// record that exceeds it is dead-lettered immediately. The topic's retention must be longer.
	// Long delays keep more records pending and so need more memory.
	// Default: 90d.
	MaxDelay time.Duration `mapstructure:"max_delay" range:"1s..36500d"`
	// MaxLateness is how long after its due time a record may still be sent. After that it is
	// dead-lettered with the reason EXPIRED. Time spent waiting for a pause or a rate limit
	// counts. Empty means no limit (docs/pending.md).
	// Default: empty.
	MaxLateness time.Duration `mapstructure:"max_lateness" range:"1s..36500d" optional:"true"`
	// DeadLetterTopic receives this source's dead letters and must exist. Empty means the source
	// topic's name with its suffix replaced by -dlq.
	// Default: empty.
	DeadLetterTopic string `mapstructure:"dead_letter_topic"`
	// Dialect adds another framework's headers to dead letters, so that existing tools can read
	// them. With dotted or spring, retries also get that framework's attempt counter. All
	// dialects are read regardless of this setting (docs/dialects.md).
	// Default: empty.
	Dialect string `mapstructure:"dialect" oneof:"dotted spring spring-cloud-stream connect smallrye" optional:"true"`
	// Retry makes this a retry source, even when it is empty ({}). Its policy schedules records
	// that have no due time. If the source also has a delay, that sets the interval and the
	// policy only limits the attempts.
	Retry *Retry `mapstructure:"retry"`
}

// Retry is the policy of a retry source.
type Retry struct {
	// AcceptBare accepts records without any known scheduling or failure header, from consumers
	// that republish a failed record unchanged. Only the retry-attempt header counts their
	// attempts, so a consumer that drops headers can retry forever.
	// Default: false.
	AcceptBare bool `mapstructure:"accept_bare"`
	// Steps lists the intervals before successive retries, such as [30s, 5m, 1h]. The last one
	// repeats. If set, it replaces initial, multiplier and max_interval.
	// Default: none.
	Steps []time.Duration `mapstructure:"steps" range:"0s..36500d"`
	// Initial is the interval before the first retry.
	// Default: 1s.
	Initial time.Duration `mapstructure:"initial" range:"1ms..36500d"`
	// Multiplier is the factor by which each interval grows. 1 keeps the interval constant.
	// Default: 2.
	Multiplier float64 `mapstructure:"multiplier" range:"1..1000"`
	// MaxInterval caps the interval before jitter is added. With 0s, only max_delay applies.
	// Default: 5m.
	MaxInterval time.Duration `mapstructure:"max_interval" range:"0s..36500d"`
	// Jitter is the largest fraction of an interval that is added to it, to spread out records
	// that failed together. 0 adds nothing; 1 waits between one and two intervals. The amount is
	// derived from the record's identity, so a restart does not change it.
	// Default: 1.
	Jitter float64 `mapstructure:"jitter" range:"0..1"`
	// MaxAttempts is the number of retries. The next failure is dead-lettered. If steps is set,
	// the default is the number of steps.
	// Default: 5.
	MaxAttempts int `mapstructure:"max_attempts" range:"0..2147483647"`
	// MaxAge dead-letters a record that fails again more than this long after its first failure.
	// 0s means no limit.
	// Default: 0s.
	MaxAge time.Duration `mapstructure:"max_age" range:"0s..36500d"`
	// Outage configures a circuit breaker for each target, for provider outages. While it is
	// open, retries wait, except for a few trials that do not count as attempts. It is off
	// unless share is set (docs/retries.md).
	Outage Outage `mapstructure:"outage"`
}

// Outage configures the circuit breaker of a retry source.
type Outage struct {
	// Share is the fraction of a target's retries that must fail again to open the circuit
	// breaker, such as 0.5. Keep it well above the normal fraction. 0 disables the breaker.
	// Default: 0.
	Share float64 `mapstructure:"share" range:"0..1"`
	// Samples is the minimum number of failed retries before the breaker opens. A higher value
	// causes fewer false alarms, but detects an outage later. With little traffic, records may
	// use up their attempts before a high value is reached.
	// Default: 10.
	Samples int `mapstructure:"samples" range:"1..1000000"`
	// Window is how long the breaker waits for a retry to fail before counting it as a success.
	// Set it above the consumer's total timeout for its provider. An open breaker sends five
	// trials at a time, at intervals that grow from one window to five. A lower value detects
	// the start and end of an outage sooner.
	// Default: 1m.
	Window time.Duration `mapstructure:"window" range:"1s..1h"`
	// CatchUp limits the time taken to send a retry backlog after an outage or scheduler
	// downtime. The backlog is spread evenly over half the time it waited, up to this limit. A
	// higher value puts less load on the provider. 0s sends the backlog at once.
	// Default: 30m.
	CatchUp time.Duration `mapstructure:"catch_up" range:"0s..1d"`
}

// TargetRules restricts the target topics of one source.
type TargetRules struct {
	// Allow lists permitted topic names or patterns. Empty permits all that are not denied.
	// Default: none.
	Allow []string `mapstructure:"allow"`
	// Deny lists forbidden topic names or patterns, and overrides allow. Internal topics (__*)
	// are always forbidden.
	// Default: none.
	Deny []string `mapstructure:"deny"`
}

// Targets restricts the topics that records may be sent to.
type Targets struct {
	// Allow lists permitted topic names or patterns. Anyone who can write to a source can reach
	// these topics through the scheduler.
	// Default: ["*"].
	Allow []string `mapstructure:"allow"`
	// Deny lists forbidden topic names or patterns, and overrides allow. Internal topics (__*)
	// are always forbidden.
	// Default: none.
	Deny []string `mapstructure:"deny"`
	// AllowSources permits targets that are themselves sources, up to max_hops.
	// Default: false.
	AllowSources bool `mapstructure:"allow_sources"`
	// MaxHops is how many times a record may be forwarded to a source. The next hop is
	// dead-lettered with the reason LOOP.
	// Default: 10.
	MaxHops int `mapstructure:"max_hops" range:"1..1000"`
	// StateTopic is the compacted topic that stores paused targets. Members also use it to share
	// rate limits. It is never a source or a target, and each group needs its own. Empty means
	// __GROUP-targets, where GROUP is group.id. If it is set, a process that is denied access
	// sends nothing. If it is empty, such a process assumes that no target is paused.
	// Default: empty.
	StateTopic string `mapstructure:"state_topic"`
	// Limits caps the records a second for each target, over all sources and members. The first
	// matching entry applies. Dead letters are not limited. The list can be set only in the file
	// (docs/pending.md).
	Limits []TargetLimit `mapstructure:"limits"`
}

// Memory limits the memory used by pending records.
type Memory struct {
	// Budget limits the payloads and indexes of all partitions together. It must be at least
	// 8MiB. Payloads that are due soonest stay in memory. Other records keep a 4 to 8 byte index
	// entry and are refetched before they are due, so a larger budget means fewer refetches.
	// Half of the budget is reserved in per-partition shares, which a burst elsewhere cannot
	// use. Reading pauses only when the index alone uses three quarters. The process needs more
	// than the budget: size it with docs/memory.md.
	// Default: 256MiB.
	Budget Bytes `mapstructure:"budget" range:"1..1TiB"`
	// MaxInFlight limits the bytes sent but not yet acknowledged. One target may use a quarter,
	// or half if no other is active. A lower value shortens shutdown; a higher value raises
	// throughput. It must not exceed budget.
	// Default: 32MiB.
	MaxInFlight Bytes `mapstructure:"max_in_flight" range:"256KiB..1TiB"`
}

// Forward configures how due records are produced.
type Forward struct {
	// Timestamp selects a forwarded record's timestamp: the time of sending (now) or that of the
	// source record (source). With source, the delay counts against the target's retention.
	// Default: now.
	Timestamp string `mapstructure:"timestamp" oneof:"now source"`
	// KeepSchedulingHeaders keeps target-topic, delay-ms, next-retry-time and deliver-at on
	// forwarded records. It cannot be combined with a retry source, which would read them as a
	// new request.
	// Default: false.
	KeepSchedulingHeaders bool `mapstructure:"keep_scheduling_headers"`
	// GiveUpAfter is how long a target may be missing or deny access before its records are
	// dead-lettered. A lower value exposes a mistyped name sooner. A higher value leaves time to
	// create the topic or grant access.
	// Default: 10m.
	GiveUpAfter time.Duration `mapstructure:"give_up_after" range:"0s..365d"`
	// MaxLanes limits the number of lanes, the send queues for target topics. Records for
	// further targets wait until a lane is idle. Each lane uses a few kilobytes.
	// Default: 1000.
	MaxLanes int `mapstructure:"max_lanes" range:"1..100000"`
	// Compression is the codec for batches sent to targets.
	// Default: none.
	Compression string `mapstructure:"compression" oneof:"none lz4 snappy gzip zstd"`
	// Linger is how long a batch waits for more records, and so the most latency it adds. A
	// higher value makes larger batches, which reduces load on the scheduler and the brokers.
	// Default: 5ms.
	Linger time.Duration `mapstructure:"linger" range:"0s..1s"`
}

// Commit configures how progress is stored in the consumer group.
type Commit struct {
	// Interval is the time between commits. A lower value means fewer duplicates after a crash
	// (docs/guarantees.md). It must not exceed a third of group.session_timeout or of
	// group.rebalance_timeout, because a process sends only while a recent commit proves that it
	// owns the partition.
	// Default: 1s.
	Interval time.Duration `mapstructure:"interval" range:"10ms..10m"`
	// MetadataLimit is the maximum length of commit metadata, in characters. The metadata lists
	// delivered records above the committed offset. Records that do not fit may be resent after
	// a restart. The limit is lowered to the broker's offset.metadata.max.bytes if the scheduler
	// can read that setting.
	// Default: 4096.
	MetadataLimit int `mapstructure:"metadata_limit" range:"256..32767"`
	// Format selects the format of commit metadata. With auto, a partition uses ds2 once it needs
	// it and every member can read it. Set ds1 before a rollback to a release that reads only ds1
	// (docs/operations.md). Cancelling by position needs ds2.
	// Default: auto.
	Format string `mapstructure:"format" oneof:"auto ds1" optional:"true"`
}

// Clock configures the response to clock skew and clock jumps.
type Clock struct {
	// MaxSkew is how far the local clock may lag the broker clock, or jump forward, before the
	// process reports itself degraded.
	// Default: 1m.
	MaxSkew time.Duration `mapstructure:"max_skew" range:"1s..1d"`
	// OnJump selects the response to a forward jump larger than max_skew. With hold, the
	// scheduler ignores the jump until the brokers confirm the new time, usually within seconds.
	// With send, it uses the new time immediately.
	// Default: hold.
	OnJump string `mapstructure:"on_jump" oneof:"hold send"`
}

// HTTP configures the server for health, metrics and status.
type HTTP struct {
	// Listen is the server's address, as host:port. Port 0 picks a free port. To serve other
	// machines, use 0.0.0.0:8080 and set a token.
	// Default: 127.0.0.1:8080.
	Listen string `mapstructure:"listen"`
	// TLS enables HTTPS when a certificate is set.
	TLS HTTPTLS `mapstructure:"tls"`
	// Token is required as "Authorization: Bearer TOKEN" on all routes except /livez and
	// /readyz. To callers without it, /readyz shows only readiness, its reason and the number of
	// degraded parts. Prefer token_file. Empty disables authentication.
	// Default: empty.
	Token Secret `mapstructure:"token"`
	// TokenFile is a file containing the token. It is reread for every request, so rotation
	// needs no restart.
	// Default: empty.
	TokenFile string `mapstructure:"token_file"`
	// PProf serves Go profiles under /debug/pprof. Profiles reveal what is in memory, so leave
	// it off if untrusted clients can reach the address.
	// Default: false.
	PProf bool `mapstructure:"pprof"`
}

// Log configures logging to standard error.
type Log struct {
	// Level is the minimum log level. Keys and payloads are never logged.
	// Default: info.
	Level string `mapstructure:"level" oneof:"debug info warn error"`
	// Format selects structured (json) or human-readable (console) log lines.
	// Default: json.
	Format string `mapstructure:"format" oneof:"json console"`
}

// Shutdown configures the graceful stop.
type Shutdown struct {
	// DrainTimeout is how long a stop waits for in-flight records. Any that are still
	// unacknowledged may be resent after the next start. Keep it below the supervisor's grace
	// period (30s by default in Kubernetes).
	// Default: 20s.
	DrainTimeout time.Duration `mapstructure:"drain_timeout" range:"0s..1h"`
}
