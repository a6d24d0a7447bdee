// Package httpserver serves HTTP with optional TLS and a bearer token. It defines no routes.
package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/service/cluster/setup"
)

// Server is a running HTTP server.
type Server struct {
	listener net.Listener
	http     *http.Server
	done     chan error
}

// Listen binds the address and serves in the background until Stop.
func Listen(c *config.HTTP, routes http.Handler, log *zap.Logger) (*Server, error) {
	tlsConfig, err := serverTLS(&c.TLS, log)
	if err != nil {
		return nil, err
	}
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", c.Listen)
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			return nil, fmt.Errorf("serve HTTP on %s: the port is in use: set http.listen to another one (for instance 127.0.0.1:0): %w", c.Listen, err)
		}
		return nil, fmt.Errorf("serve HTTP on %q: %w: check http.listen", c.Listen, err)
	}
	// Log the server's errors at debug level, because any client can cause a TLS handshake error.
	errorLog, err := zap.NewStdLogAt(log.Named("http"), zap.DebugLevel)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("serve HTTP: %w", err), l.Close())
	}
	s := &Server{
		listener: l,
		http: &http.Server{
			Handler: routes, TLSConfig: tlsConfig, ErrorLog: errorLog,
			ReadHeaderTimeout: 5 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		},
		done: make(chan error, 1),
	}
	go func() {
		if tlsConfig != nil {
			s.done <- s.http.ServeTLS(l, "", "")
			return
		}
		s.done <- s.http.Serve(l)
	}()
	return s, nil
}

// Address returns the bound address.
func (s *Server) Address() string { return s.listener.Addr().String() }

// Stop waits for open requests until ctx ends, then closes their connections.
func (s *Server) Stop(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, s.http.Close())
	}
	if serr := <-s.done; !errors.Is(serr, http.ErrServerClosed) {
		err = errors.Join(err, serr)
	}
	return err
}

// serverTLS returns the TLS configuration, or nil if TLS is off. A renewed certificate file takes effect without a restart.
func serverTLS(c *config.HTTPTLS, log *zap.Logger) (*tls.Config, error) {
	if !c.Enabled() {
		return nil, nil
	}
	pair, err := credential.OpenPair(c.CertFile, c.KeyFile, setup.LogReload(log, "http.tls.cert_file"))
	if err != nil {
		return nil, fmt.Errorf("http.tls.cert_file: %w", err)
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		NextProtos:     []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return pair.Now(), nil },
	}, nil
}
