package testpostgres

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"delay-scheduler/internal/testing/testproc"
)

// Password is the password of the user postgres. It must never appear in a log or an error message.
const Password = "s3cret-of-the-test"

const dirPrefix = "delay-scheduler-postgres-"

// Server is a PostgreSQL server with its own data directory. It is not safe for concurrent use.
type Server struct {
	programs string // the directory of initdb and postgres
	dir      *testproc.Workdir
	owner    *owner
	port     int
	process  *testproc.Process
}

// Launch starts a server from the machine's PostgreSQL installation.
func Launch() (*Server, error) {
	programs, err := findPrograms()
	if err != nil {
		return nil, err
	}
	s := &Server{programs: programs}
	if s.owner, err = findOwner(); err != nil {
		return nil, err
	}
	if s.dir, err = testproc.NewWorkdir(dirPrefix); err != nil {
		return nil, err
	}
	err = s.create()
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		return nil, errors.Join(err, s.dir.Remove())
	}
	return s, nil
}

// findPrograms returns the directory of initdb: the one on PATH, or else that of the newest Debian installation.
func findPrograms() (string, error) {
	if path, err := exec.LookPath("initdb"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil {
			return filepath.Dir(path), nil
		}
	}
	installed, err := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if err != nil || len(installed) == 0 {
		return "", errors.New("there is no PostgreSQL server on this machine (initdb), and TEST_POSTGRES_URL names none")
	}
	return filepath.Dir(slices.Max(installed)), nil
}

func (s *Server) create() error {
	password := filepath.Join(s.dir.Path, "password")
	if err := os.WriteFile(password, []byte(Password), 0o600); err != nil {
		return fmt.Errorf("write a password: %w", err)
	}
	for _, path := range []string{s.dir.Path, password} {
		if err := s.owner.give(path); err != nil {
			return err
		}
	}
	cmd := s.command("initdb", "-D", s.data(), "-U", "postgres", "-E", "UTF8", "--locale=C.UTF-8",
		"--auth=scram-sha-256", "--pwfile="+password)
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w: %s", err, output)
	}
	return nil
}

func (s *Server) data() string { return filepath.Join(s.dir.Path, "data") }

// command returns a PostgreSQL command that runs as s.owner, because PostgreSQL refuses to run as root.
func (s *Server) command(name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(context.Background(), filepath.Join(s.programs, name), args...)
	cmd.Dir = s.dir.Path
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.owner.credential()}
	testproc.DieWithParent(cmd)
	return cmd
}

// Start starts the server. After a stop it uses the same port again.
func (s *Server) Start() error {
	for range 10 {
		port := s.port
		if port == 0 {
			// Pick a port below the range that the kernel gives to outgoing connections.
			port = 20_000 + rand.IntN(12_000)
		}
		err := s.startAt(port)
		if err == nil || s.port != 0 {
			return err
		}
	}
	return errors.New("PostgreSQL does not start at any port")
}

func (s *Server) startAt(port int) error {
	process, err := testproc.Start(s.command("postgres", "-D", s.data(), "-h", "127.0.0.1", "-p", fmt.Sprint(port), "-k", ""), s.dir.Path+"/output")
	if err != nil {
		return err
	}
	s.process = process
	if err := ready(process, address(port), s.dir.Path+"/output"); err != nil {
		return errors.Join(err, s.Stop())
	}
	s.port = port
	return nil
}

// ready waits until a server answers at url. If the process exits, the error includes the contents of outputFile.
func ready(process *testproc.Process, url, outputFile string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for {
		conn, err := pgx.Connect(ctx, url)
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-process.Done():
			output, _ := os.ReadFile(outputFile)
			return fmt.Errorf("the server has ended: %s", output)
		case <-ctx.Done():
			return fmt.Errorf("the server does not answer: %w", err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func address(port int) string {
	return fmt.Sprintf("postgres://postgres:%s@127.0.0.1:%d/postgres", Password, port)
}

// URL returns the connection URL of the server's database.
func (s *Server) URL() string { return address(s.port) }

// Addr returns the server's address, as host:port.
func (s *Server) Addr() string { return net.JoinHostPort("127.0.0.1", fmt.Sprint(s.port)) }

// UseTLS restarts the server with a certificate and its key, both in PEM. From then on, Log has each login.
func (s *Server) UseTLS(cert, key []byte) error {
	settings := []byte("ssl = on\nlog_connections = on\n")
	for name, content := range map[string][]byte{"server.crt": cert, "server.key": key, "postgresql.auto.conf": settings} {
		path := filepath.Join(s.data(), name)
		if err := errors.Join(os.WriteFile(path, content, 0o600), s.owner.give(path)); err != nil {
			return fmt.Errorf("turn on TLS: %w", err)
		}
	}
	if err := s.Stop(); err != nil {
		return err
	}
	return s.Start()
}

// Log returns the server's output.
func (s *Server) Log() ([]byte, error) { return os.ReadFile(s.dir.Path + "/output") }

// Stop shuts the server down. It closes connections and rolls back open transactions.
func (s *Server) Stop() error { return s.end(syscall.SIGINT) }

// Crash stops the server without a checkpoint, like a power failure that spares the page cache.
func (s *Server) Crash() error { return s.end(syscall.SIGQUIT) }

func (s *Server) end(signal syscall.Signal) error {
	s.process.Signal(signal)
	select {
	case <-s.process.Done():
		return nil
	case <-time.After(time.Minute):
		s.process.Kill()
		return errors.New("PostgreSQL does not stop")
	}
}

// Close stops the server and removes its files.
func (s *Server) Close() error { return errors.Join(s.Stop(), s.dir.Remove()) }
