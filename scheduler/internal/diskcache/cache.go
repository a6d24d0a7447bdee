package diskcache

import (
	"container/heap"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/fips140"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/figures"
)

const (
	fillers = 2 // one reads from Kafka while the other writes
	readers = 4
	// Larger runs would save few reads, and leave more of the newest records uncached.
	maxRunBytes = 8 << 20
	// Smaller pages waste less of a read, and larger ones need less memory.
	minPageBytes = 16 << 10
	maxPageBytes = 128 << 10
	// A larger record is most of its Kafka batch, so reading it from there wastes little.
	maxRecordBytes = 256 << 10
	// warnAgainAfter is how long a problem must be absent before it is logged again.
	warnAgainAfter = time.Hour
	closeTimeout   = time.Second
)

// Config configures a Cache.
type Config struct {
	Dir    string
	Size   int64 // the most bytes on disk
	Memory int64 // the most bytes of buffers and index; at least 16 KiB
	// Open makes the cache's file. Nil means OpenUnlinked.
	Open func(dir string) (File, error)
}

// sizes divides Config.Memory: up to half for the runs being filled, an eighth for reads, and the rest for the index.
type sizes struct {
	run, page, record int
	index             int64
}

func sizesOf(cfg Config) sizes {
	run := min(cfg.Memory/2/fillers, maxRunBytes)
	index := cfg.Memory - fillers*run - cfg.Memory/8
	largest := min(run/8, maxPageBytes)
	page := min(run/16, minPageBytes)
	// The sections and their bitmaps take about as much memory as the pages' entries.
	for 2*page <= largest && cfg.Size/page*2*pageEntryBytes > index {
		page *= 2
	}
	return sizes{run: int(run), page: int(page), record: int(min(run/16, maxRecordBytes)), index: index}
}

// Cache is the payload cache of one process.
type Cache struct {
	cfg     Config
	sizes   sizes
	aead    cipher.AEAD
	log     *zap.Logger
	metrics metrics

	stop        context.CancelFunc
	wg          sync.WaitGroup
	queued      chan struct{} // wakes a filler
	writing     chan struct{} // wakes the reclaimer
	readBuffers chan []byte   // a read holds one, which limits the reads that can hang
	opened      atomic.Int64  // the number of partitions
	runs        atomic.Uint64 // the last run's id
	promptRuns  atomic.Uint64 // counts the runs that the disk took within pageTime a page

	copying      chan struct{} // a semaphore for the runs from batches
	waitFromRuns atomic.Uint64 // no batch waits for that until promptRuns has this value

	mu         sync.Mutex // guards the fields below, and all sections that have stopped growing
	partitions map[*Partition]struct{}
	queue      []*Partition // those with sections to fill
	file       File         // nil while nothing is cached
	fileUsers  int          // the calls of withFile, which keep an empty file open
	space      space
	indexBytes int64
	health     health
}

// New starts an empty cache. Call Check first. If the directory fails later, the cache warns, and tries again when it is needed.
// reg may be nil.
func New(cfg Config, log *zap.Logger, reg prometheus.Registerer) (_ *Cache, err error) {
	if cfg.Open == nil {
		cfg.Open = OpenUnlinked
	}
	ctx, stop := context.WithCancel(context.Background())
	c := &Cache{
		cfg: cfg, sizes: sizesOf(cfg), log: log.With(zap.String("cache_dir", cfg.Dir)), stop: stop,
		queued: make(chan struct{}, fillers), writing: make(chan struct{}, 1), readBuffers: make(chan []byte, readers),
		partitions: map[*Partition]struct{}{}, copying: make(chan struct{}, copiers),
	}
	c.space.limit = int(cfg.Size / int64(c.sizes.page))
	c.space.diskLimit = c.space.limit
	c.metrics = newMetrics(c, reg)
	c.aead, err = newAEAD()
	if err != nil {
		return nil, fmt.Errorf("make a key for the payload cache: %w; unset memory.cache_dir", err)
	}
	for range readers {
		c.readBuffers <- nil
	}
	for range fillers {
		c.wg.Go(func() { c.runFiller(ctx) })
	}
	c.wg.Go(func() { c.runReclaimer(ctx) })
	return c, nil
}

func newAEAD() (cipher.AEAD, error) {
	key := make([]byte, 32)
	if _, err := rand.Read(key); err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// Close stops the cache and deletes its file. Call it after the last lookup has ended. A call to a hanging disk cannot be
// interrupted, so its goroutine is left behind after closeTimeout.
func (c *Cache) Close() {
	c.stop()
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		c.wg.Wait()
		c.mu.Lock()
		f := c.file
		c.file = nil
		c.mu.Unlock()
		closeFile(f)
	}()
	select {
	case <-closed:
	case <-time.After(closeTimeout):
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// checkTimeout is how long a disk that hangs can delay the start.
const checkTimeout = 2 * time.Second

// Check returns why there can be no cache in a directory, or nil. It makes the directory.
func Check(dir string) error {
	if fips140.Enforced() {
		return errors.New("GODEBUG=fips140=only forbids its cipher")
	}
	answer := make(chan error, 1)
	go func() { answer <- checkDir(dir) }()
	select {
	case err := <-answer:
		return err
	case <-time.After(checkTimeout):
		return fmt.Errorf("the disk of %s did not answer within %v", dir, checkTimeout)
	}
}

func checkDir(dir string) error {
	f, err := OpenUnlinked(dir)
	if err != nil {
		return fmt.Errorf("%w: set memory.cache_dir to a directory that this process can write to", err)
	}
	closeFile(f)
	if inMemory(dir) {
		return fmt.Errorf("%s is a tmpfs, which counts against the memory limit: set memory.cache_dir to a directory on a disk", dir)
	}
	return nil
}

// The wait after a failure doubles from minBackoff to maxBackoff, because each attempt costs a read from Kafka or a timeout.
const (
	minBackoff = 5 * time.Second
	maxBackoff = 5 * time.Minute
)

const (
	writeTimeout = 10 * time.Second
	// failureShownFor outlasts the wait between two attempts, so a lasting failure is shown without a break.
	failureShownFor = 2 * maxBackoff
)

var errHanging = fmt.Errorf("no answer within %v", writeTimeout)

// health is the recent history of the disk.
type health struct {
	reads, writes    backoff
	failedAt, fullAt time.Time
	failure          error    // the last one
	shortage         shortage // the last one
	hanging          int      // the calls that are beyond writeTimeout
}

type backoff struct {
	until time.Time
	last  time.Duration
}

func (b *backoff) active(now time.Time) bool { return now.Before(b.until) }

func (b *backoff) fail(now time.Time) {
	if b.active(now) {
		return
	}
	if now.Sub(b.until) > maxBackoff {
		b.last = 0
	}
	b.last = min(max(2*b.last, minBackoff), maxBackoff)
	b.until = now.Add(b.last)
}

// isNew notes that a problem has occurred, and reports whether to log it.
func isNew(lastSeen *time.Time) bool {
	absent := time.Since(*lastSeen)
	*lastSeen = time.Now()
	return absent > warnAgainAfter
}

func (c *Cache) failed(operation string, err error) {
	c.metrics.errors.WithLabelValues(operation).Inc()
	c.mu.Lock()
	c.health.failure = fmt.Errorf("%s: %w", operation, err)
	warn := isNew(&c.health.failedAt)
	c.mu.Unlock()
	if warn {
		c.log.Warn("the payload cache has failed, so payloads are read from Kafka: check the disk of memory.cache_dir",
			zap.String("operation", operation), zap.Error(err))
	}
}

// full reports that some pending records do not fit.
func (c *Cache) full(lacking shortage) {
	c.mu.Lock()
	c.health.shortage = lacking
	warn := isNew(&c.health.fullAt)
	c.mu.Unlock()
	if warn {
		c.log.Warn("the payload cache is full, so more is read from Kafka: " + string(lacking))
	}
}

// watchForHang reports a failure from writeTimeout on, until done is called.
func (c *Cache) watchForHang() (done func()) {
	count := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.health.hanging += n
	}
	timer := time.AfterFunc(writeTimeout, func() {
		c.failed(opWrite, errHanging)
		count(1)
	})
	return func() {
		if fired := !timer.Stop(); fired {
			count(-1)
		}
	}
}

// Problems returns what is wrong with the cache. It does not wait for the disk.
func (c *Cache) Problems() (p figures.CacheProblems) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.health.hanging > 0 || time.Since(c.health.failedAt) < failureShownFor {
		p.Failure = c.health.failure.Error()
	}
	switch {
	case c.space.diskLimit < c.space.limit:
		size := int64(c.space.diskLimit) * int64(c.sizes.page)
		p.Shortage = fmt.Sprintf("it can use %d of %d MiB: %s, or lower memory.cache_size", size>>20, c.cfg.Size>>20, shortOfDisk)
	case c.health.shortage == "", c.health.shortage == shortOfDisk: // The disk has room again.
	case c.lacksRecordsLocked():
		p.Shortage = "it is full: " + string(c.health.shortage)
	}
	return p
}

func (c *Cache) lacksRecordsLocked() bool {
	for p := range c.partitions {
		if slices.ContainsFunc(p.sections, func(s *section) bool { return s.run.partial() }) {
			return true
		}
	}
	return false
}

// A shortage says how to make room for the records that do not fit.
type shortage string

const (
	shortOfSize   shortage = "raise memory.cache_size"
	shortOfMemory shortage = "raise memory.budget"
	shortOfDisk   shortage = "free space on the disk of memory.cache_dir"
)

// space allocates the pages of the file, which never grows beyond limit pages.
type space struct {
	limit, length, used int
	diskLimit           int     // the pages that leave the file system its reserve; at most limit
	freed               []int32 // unused pages that still take disk space
	holes               []int32
	discardFailed       bool // holes take disk space too
}

// available returns how many more pages may be used. It is negative if others have filled the disk.
func (s *space) available() int {
	if s.discardFailed && s.length > s.diskLimit { // Only closing the file returns its space.
		return -s.used
	}
	return s.diskLimit - s.length + len(s.freed) + len(s.holes)
}

func (s *space) take() int32 {
	s.used++
	for _, list := range []*[]int32{&s.freed, &s.holes} {
		if len(*list) > 0 {
			number := (*list)[0]
			*list = (*list)[1:]
			return number
		}
	}
	s.length++
	return int32(s.length - 1)
}

// Used returns the bytes on disk that hold pending records.
func (c *Cache) Used() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.space.used) * int64(c.sizes.page)
}

func (c *Cache) freeLocked(pages []page) {
	for i := range pages {
		if p := &pages[i]; p.number != noPage {
			c.space.freed = append(c.space.freed, p.number)
			c.space.used--
			p.number = noPage
		}
	}
}

func (c *Cache) dropRunLocked(s *section) {
	c.freeLocked(s.run.pages)
	s.run = run{}
	c.chargeLocked(s)
}

// chargeLocked brings Cache.indexBytes up to date after a change to s.
func (c *Cache) chargeLocked(s *section) {
	s.run.compact()
	c.indexBytes -= s.charged
	s.charged = 0
	if s.pending.n > 0 {
		s.charged = s.memory()
	}
	c.indexBytes += s.charged
}

// shortageLocked returns what is lacking for n more pages, or "" if they fit.
func (c *Cache) shortageLocked(n int) shortage {
	fit := n <= c.space.available()
	switch {
	case !fit && c.space.diskLimit < c.space.limit:
		return shortOfDisk
	case !fit:
		return shortOfSize
	case c.indexBytes+int64(n)*pageEntryBytes > c.sizes.index-c.sizes.index/8: // The rest is for new sections.
		return shortOfMemory
	}
	return ""
}

// allocate gives pages to r, which replaces the run of s. If they do not fit, it evicts the blocks that are due last, which may
// be those of r, and returns what is lacking.
func (c *Cache) allocate(s *section, r *run) shortage {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropRunLocked(s)
	lacking := c.shortageLocked(len(r.pages))
	if lacking != "" {
		c.evictLocked(r)
	}
	for i := range r.pages {
		r.pages[i].number = c.space.take()
	}
	r.freed = 0
	return lacking
}

func (c *Cache) evictLocked(r *run) {
	latest := c.latestLocked()
	for len(r.pages) > 0 && c.shortageLocked(len(r.pages)) != "" {
		if len(latest) == 0 || latest[0].run.lastDue() <= r.lastDue() {
			r.cutLast()
		} else {
			c.evictLastLocked(&latest)
		}
	}
}

// shrink evicts the blocks that are due last until the rest fit on the disk, and reports whether there were any.
func (c *Cache) shrink() (evicted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.space.available() >= 0 {
		return false
	}
	latest := c.latestLocked()
	for len(latest) > 0 && c.space.available() < 0 {
		c.evictLastLocked(&latest)
		evicted = true
	}
	return evicted
}

func (c *Cache) latestLocked() (latest latestFirst) {
	for p := range c.partitions {
		for _, s := range p.sections {
			if len(s.run.pages) > 0 {
				latest = append(latest, s)
			}
		}
	}
	heap.Init(&latest)
	return latest
}

func (c *Cache) evictLastLocked(latest *latestFirst) {
	s := heap.Pop(latest).(*section)
	c.freeLocked(s.run.cutLast())
	c.chargeLocked(s)
	if len(s.run.pages) > 0 {
		heap.Push(latest, s)
	}
}

func (r *run) lastDue() int64 { return r.pages[len(r.pages)-1].first.Due }

// latestFirst is a heap of sections by the due time of their last block.
type latestFirst []*section

func (h latestFirst) Len() int           { return len(h) }
func (h latestFirst) Less(i, j int) bool { return h[i].run.lastDue() > h[j].run.lastDue() }
func (h latestFirst) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *latestFirst) Push(s any)        { *h = append(*h, s.(*section)) }

func (h *latestFirst) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

func (c *Cache) position(number int32) int64 { return int64(number) * int64(c.sizes.page) }

const (
	// reservePerMille is how much of the file system the cache leaves free. The kubelet rounds, so it deletes images as soon as less
	// than 16% is free. It evicts pods below 15%, and does not see that the cache's unlinked file is the cause.
	// The 0.1% more is for what others write between two measurements.
	reservePerMille = 161
	// reclaimInterval lets freed pages collect, so that neighbours are discarded together or reused first.
	reclaimInterval = time.Second
	// idleInterval is how often an empty cache tries its disk, so that a fault shows before a backlog needs the cache.
	idleInterval = time.Minute
	// Pages cannot be allocated while they are discarded, so at most 1/reclaimDivisor of them are at a time.
	reclaimDivisor = 64
)

// measure sets how many pages the disk has room for.
func (c *Cache) measure(f File) error {
	usable, total, err := f.Space()
	if err != nil {
		return fmt.Errorf("measure the free space: %w", err)
	}
	size := c.cfg.Size
	if total > 0 {
		size = min(size, max(usable-total/1000*reservePerMille, 0))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.diskLimit = int(size / int64(c.sizes.page))
	return nil
}

// runReclaimer returns space to the file system: that of freed pages, and that which its reserve lacks.
func (c *Cache) runReclaimer(ctx context.Context) {
	c.reclaim(ctx)
	for c.awaitReclaim(ctx) {
		c.reclaim(ctx)
	}
}

func (c *Cache) awaitReclaim(ctx context.Context) bool {
	c.mu.Lock()
	idle := c.file == nil
	c.mu.Unlock()
	if idle {
		select {
		case <-c.writing:
		case <-time.After(idleInterval):
		case <-ctx.Done():
		}
	}
	return wait.Sleep(ctx, reclaimInterval)
}

func (c *Cache) reclaim(ctx context.Context) {
	c.withFile(func(File) error {
		if c.shrink() {
			c.full(shortOfDisk)
		}
		return nil
	})
	for more := true; more && ctx.Err() == nil; {
		closeFile(c.takeFileIfEmpty())
		more = c.discardFreed()
	}
}

func (c *Cache) takeFileIfEmpty() File {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.space.used > 0 || c.fileUsers > 0 {
		return nil
	}
	f := c.file
	c.file = nil
	c.space = space{limit: c.space.limit, diskLimit: c.space.diskLimit}
	return f
}

// discardFreed turns some freed pages into holes, and reports whether there were more.
func (c *Cache) discardFreed() (more bool) {
	c.mu.Lock()
	f := c.file
	n := min(len(c.space.freed), c.space.diskLimit/reclaimDivisor+1)
	numbers := slices.Clone(c.space.freed[:n])
	c.space.freed = c.space.freed[n:]
	more = len(c.space.freed) > 0
	c.mu.Unlock()

	slices.Sort(numbers)
	var err error
	for rest := numbers; len(rest) > 0 && err == nil; {
		adjacent := 1
		for adjacent < len(rest) && rest[adjacent] == rest[adjacent-1]+1 {
			adjacent++
		}
		err = f.Discard(c.position(rest[0]), int64(adjacent)*int64(c.sizes.page))
		rest = rest[adjacent:]
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.space.holes = append(c.space.holes, numbers...)
	if err != nil {
		c.space.discardFailed = true
	}
	return more
}

// The values of the label "operation".
const (
	opRead  = "read"
	opWrite = "write"
)

type metrics struct {
	hits, misses, read, written prometheus.Counter
	errors                      *prometheus.CounterVec
}

func newMetrics(c *Cache, reg prometheus.Registerer) metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "delay_scheduler", Name: name, Help: help}
	}
	m := metrics{
		hits:    prometheus.NewCounter(opts("cache_hits_total", "Payloads read from the payload cache.")),
		misses:  prometheus.NewCounter(opts("cache_misses_total", "Payloads that belong in the payload cache and had to be read from Kafka.")),
		read:    prometheus.NewCounter(opts("cache_read_bytes_total", "Bytes read from the payload cache's file.")),
		written: prometheus.NewCounter(opts("cache_written_bytes_total", "Bytes written to the payload cache's file.")),
		errors:  prometheus.NewCounterVec(opts("cache_errors_total", "Reads and writes of the payload cache that failed, timed out or found damaged data."), []string{"operation"}),
	}
	m.errors.WithLabelValues(opRead)
	m.errors.WithLabelValues(opWrite)
	if reg == nil {
		return m
	}
	used := prometheus.NewGaugeFunc(prometheus.GaugeOpts(opts("cache_used_bytes", "Bytes of memory.cache_size in use.")),
		func() float64 { return float64(c.Used()) })
	limit := prometheus.NewGauge(prometheus.GaugeOpts(opts("cache_limit_bytes", "memory.cache_size.")))
	limit.Set(float64(c.cfg.Size))
	reg.MustRegister(m.hits, m.misses, m.read, m.written, m.errors, used, limit)
	return m
}
