package diskcache

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"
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
		partitions: map[*Partition]struct{}{},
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
