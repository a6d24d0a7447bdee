package store

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
)

// openError returns the error from opening a store that must not open.
func openError(t *testing.T, url string) error {
	t.Helper()
	s, err := Open(t.Context(), Options{URL: url, Patience: 100 * time.Millisecond}, zaptest.NewLogger(t))
	if err == nil {
		require.NoError(t, s.Close())
	}
	require.Error(t, err)
	require.NotContains(t, err.Error(), testpostgres.Password)
	t.Log(err)
	return err
}

func TestOpenRejectsCorruptOrUnrelatedDatabaseFile(t *testing.T) {
	dir := t.TempDir()
	text := filepath.Join(dir, "text.db")
	require.NoError(t, os.WriteFile(text, []byte(strings.Repeat("this is no database\n", 100)), 0o600))
	require.ErrorContains(t, openError(t, text), text+" is not an SQLite database")

	foreign := filepath.Join(dir, "foreign.db")
	db, err := sql.Open("sqlite", foreign)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "create table accounts (id integer)")
	require.NoError(t, err)
	require.NoError(t, db.Close())
	require.ErrorContains(t, openError(t, foreign), foreign+": is a database of another program")

	require.ErrorContains(t, openError(t, filepath.Join(text, "x.db")), text)
	require.ErrorContains(t, openError(t, dir), dir)
	require.ErrorContains(t, openError(t, "mysql://host/db"), "postgres://")
	require.ErrorContains(t, openError(t, ""), "no path")

	damaged := filepath.Join(dir, "damaged.db")
	s, err := Open(t.Context(), Options{URL: damaged}, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, s.Close())
	content, err := os.ReadFile(damaged)
	require.NoError(t, err)
	for i := 4096; i < len(content); i++ {
		content[i] = 0x55
	}
	require.NoError(t, os.WriteFile(damaged, content, 0o600))
	require.ErrorContains(t, openError(t, damaged), damaged+" is damaged")
}

func TestOpenRejectsUnwritableDirectory(t *testing.T) {
	// Permissions do not stop root, so use a file in place of the directory.
	dir := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.WriteFile(dir, nil, 0o600))
	require.ErrorContains(t, openError(t, filepath.Join(dir, "x.db")), dir)
}

func TestDatabaseWrittenByNewerReleaseIsRefused(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		_, err := s.db.ExecContext(t.Context(), "insert into version (version_id, is_applied) values (99, true)")
		require.NoError(t, err)
		err = openError(t, d.url)
		require.ErrorContains(t, err, "was made by a newer version of this program")
		require.ErrorContains(t, err, "99")
	})
}

func TestConcurrentOpensOfNewStoreSucceed(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				s, err := Open(t.Context(), Options{URL: d.url}, zaptest.NewLogger(t))
				if err == nil {
					err = s.Close()
				}
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		add(t, d.open(t), died("orders-dlq", 1))
	})
}

// SQLite itself does not wait for a lock when it turns on the write-ahead log.
func TestOpenWaitsForLockOnNewSQLiteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new.db")
	other, err := sql.Open("sqlite", "file:"+path+"?_txlock=immediate")
	require.NoError(t, err)
	defer other.Close()
	tx, err := other.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	const patience = 100 * time.Millisecond
	began := time.Now()
	_, err = Open(t.Context(), Options{URL: path, Patience: patience}, zaptest.NewLogger(t))
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
	require.GreaterOrEqual(t, time.Since(began), patience)
	require.NoError(t, tx.Rollback())
	s, err := Open(t.Context(), Options{URL: path}, zaptest.NewLogger(t))
	require.NoError(t, err)
	require.NoError(t, s.Close())
}

func TestWriteToLockedStoreReturnsErrUnavailable(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		impatient, err := Open(t.Context(), Options{URL: d.url, Patience: 50 * time.Millisecond}, zaptest.NewLogger(t))
		require.NoError(t, err)
		defer impatient.Close()
		page := pageOf(t, s, died("orders-dlq", 1))
		require.NoError(t, s.write(t.Context(), "keep it locked", func(*txn) error {
			_, err := impatient.Add(t.Context(), []deadletter.Page{page})
			require.ErrorIs(t, err, deadletter.ErrUnavailable)
			t.Log(err)
			_, err = impatient.List(t.Context(), deadletter.Filter{}, deadletter.Order{})
			require.NoError(t, err, "readers do not wait")
			return nil
		}))
		_, err = impatient.Add(t.Context(), []deadletter.Page{page})
		require.NoError(t, err)
	})
}

func TestWaitForDatabaseLockEndsWhenContextExpires(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		s, other := d.open(t), d.open(t)
		require.NoError(t, s.write(t.Context(), "keep it locked", func(*txn) error {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			require.ErrorIs(t, s.Alive(ctx, "r"), context.DeadlineExceeded)
			require.ErrorIs(t, other.Alive(ctx, "r"), context.DeadlineExceeded)
			return nil
		}))
	})
}

func TestFullDiskMakesStoreUnavailableUntilFreed(t *testing.T) {
	d := testDB{filepath.Join(t.TempDir(), "full.db"), &clock{start}}
	s := d.open(t)
	writer := s.engine.(*sqliteFile).writer
	var pages int
	require.NoError(t, writer.QueryRowContext(t.Context(), "pragma max_page_count = 60").Scan(&pages))
	page := pageOf(t, s, died("orders-dlq", 1, func(i *deadletter.Incident) { i.Message = strings.Repeat("long ", 100_000) }))
	_, err := s.Add(t.Context(), []deadletter.Page{page})
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
	require.ErrorContains(t, err, "no disk space left for "+d.url)
	require.NoError(t, writer.QueryRowContext(t.Context(), "pragma max_page_count = 100000").Scan(&pages))
	_, err = s.Add(t.Context(), []deadletter.Page{page})
	require.NoError(t, err)
}

func TestOpenErrorSaysWhyPostgresConnectionFailed(t *testing.T) {
	url := testpostgres.Need(t)
	wrong := strings.Replace(url, "postgres:"+testpostgres.Password, "postgres:wrong-"+testpostgres.Password, 1)
	if wrong != url {
		require.ErrorContains(t, openError(t, wrong), "password authentication failed")
	}
	err := openError(t, "postgres://postgres:"+testpostgres.Password+"@127.0.0.1:1/incidents")
	require.ErrorIs(t, err, deadletter.ErrUnavailable)
	require.ErrorContains(t, err, "127.0.0.1:1")
	err = openError(t, "postgres://postgres:"+testpostgres.Password+"@host:port:port/%zz")
	require.ErrorIs(t, err, errAddress)
	err = openError(t, strings.Replace(url, "/postgres?", "/nowhere?", 1))
	require.ErrorContains(t, err, `database "nowhere" does not exist`)
}

// The server stops in the middle of a transaction, and starts again.
func TestStoreRecoversFromPostgresRestart(t *testing.T) {
	testpostgres.Need(t)
	server, err := testpostgres.Launch()
	require.NoError(t, err)
	defer server.Close()
	s := testDB{server.URL(), &clock{start}}.open(t)
	for _, end := range []func() error{server.Stop, server.Crash} {
		page := pageOf(t, s, died("orders-dlq", 1))
		err = s.write(t.Context(), "store incidents", func(tx *txn) error {
			if _, err := advanceLog(t.Context(), tx, &page); err != nil {
				return err
			}
			require.NoError(t, end())
			_, err := advanceLog(t.Context(), tx, &page)
			return err
		})
		require.ErrorIs(t, err, deadletter.ErrUnavailable)
		_, err = s.Add(t.Context(), []deadletter.Page{page})
		require.ErrorIs(t, err, deadletter.ErrUnavailable)
		require.NoError(t, server.Start())
		_, err = s.Add(t.Context(), []deadletter.Page{page})
		require.NoError(t, err, "what was written in part is undone")
		requireRight(t, s)
	}
}

// The response to a commit is lost. A retry of Add must report that the page is stored.
func TestRetryAfterLostSQLCommitResponseStoresIncidentOnce(t *testing.T) {
	testpostgres.Need(t)
	server, err := testpostgres.Launch()
	require.NoError(t, err)
	defer server.Close()
	proxy := testkafka.NewProxy(t, server.Addr())
	d := testDB{strings.Replace(server.URL(), server.Addr(), proxy.Addr(), 1), &clock{start}}
	s := d.open(t)
	page := pageOf(t, s, died("orders-dlq", 1))
	direct := testDB{server.URL(), d.clock}.open(t)
	written := make(chan error)
	go func() {
		written <- s.write(t.Context(), "store incidents", func(tx *txn) error {
			dead, err := advanceLog(t.Context(), tx, &page)
			if err != nil {
				return err
			}
			news, err := insertIncidents(t.Context(), tx, dead, 0)
			s.doubt.Store(doubtOf([]deadletter.Page{page}, news)) // Remember the attempt, as Add does when a commit fails.
			proxy.DropResponses()
			return err
		})
	}()
	require.Eventually(t, func() bool { return len(list(t, direct, deadletter.Filter{})) == 1 }, time.Minute, 5*time.Millisecond)
	proxy.Drop()
	require.ErrorIs(t, <-written, deadletter.ErrUnavailable)
	proxy.Resume()
	news, err := s.Add(t.Context(), []deadletter.Page{page})
	require.NoError(t, err)
	require.Len(t, news, 1, "nobody has heard of it yet")
	_, err = direct.Add(t.Context(), []deadletter.Page{page})
	require.ErrorIs(t, err, deadletter.ErrMoved)
	next, err := s.Next(t.Context(), page.Log)
	require.NoError(t, err)
	require.Equal(t, page.Next, next)
	require.Len(t, list(t, s, deadletter.Filter{}), 1)
}

// A single write must get the lock while another process writes continuously.
func TestBusyWriterDoesNotStarveOthers(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		busy, other := d.open(t), d.open(t)
		f := filler{rand.New(rand.NewPCG(1, 2)), -1}
		add(t, busy, died("payments-dlq", 1))
		ctx, cancel := context.WithCancel(t.Context())
		adding := make(chan error)
		go func() {
			for {
				if _, err := busy.Add(ctx, f.pages(500, start, time.Hour)); err != nil {
					adding <- err
					return
				}
			}
		}()
		for range 5 {
			began := time.Now()
			_, err := other.Change(t.Context(), deadletter.Change{Action: deadletter.Ack, Filter: deadletter.Filter{Topics: []string{"payments-dlq"}}})
			require.NoError(t, err)
			t.Logf("waited for %v", time.Since(began))
		}
		cancel()
		require.ErrorIs(t, <-adding, context.Canceled)
	})
}

func TestOnlyOneConcurrentReplayStarts(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		orders(t, d.open(t), 20)
		begun := make(chan error)
		for n := range 4 {
			s := d.open(t)
			go func() {
				_, err := s.Begin(t.Context(), fmt.Sprint("r", n), deadletter.Request{}, 3)
				begun <- err
			}()
		}
		refused := 0
		for range 4 {
			if err := <-begun; err != nil {
				require.ErrorIs(t, err, deadletter.ErrRunning)
				refused++
			}
		}
		require.Equal(t, 3, refused)
		requireRight(t, d.open(t))
	})
}
