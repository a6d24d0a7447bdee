package setup

import (
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/connection"
)

// securities caches the credentials for each combination of TLS and SASL settings, so that all Kafka clients of the process share
// them. A new client thus gets the last valid contents of each credential file. It also reuses OAuth tokens and Kerberos tickets,
// whose issuers limit or bill requests.
var securities sync.Map

type securityKey struct {
	tls  config.KafkaTLS
	sasl config.SASL
}

type sharedSecurity struct {
	security *connection.Security
	log      *latestCore
}

// security returns the TLS and SASL credentials for k, which all clients of the process share. From now on they write their log
// messages to log, unless log is a no-op logger.
func security(k config.Kafka, log *zap.Logger) *connection.Security {
	key := securityKey{k.TLS, k.SASL}
	found, ok := securities.Load(key)
	if !ok {
		core := &latestCore{Core: zapcore.NewNopCore()}
		s := connection.NewSecurity(securityOptions(k.TLS, k.SASL), zap.New(core))
		if s == nil || s.Err() != nil {
			return s
		}
		found, _ = securities.LoadOrStore(key, &sharedSecurity{s, core})
	}
	shared := found.(*sharedSecurity)
	if log.Core().Enabled(zap.FatalLevel) {
		shared.log.to.Store(log)
	}
	return shared.security
}

func securityOptions(t config.KafkaTLS, s config.SASL) connection.SecurityOptions {
	o := connection.SecurityOptions{
		TLS: t.Enabled, CAFile: t.CAFile, CertFile: t.CertFile, KeyFile: t.KeyFile, ServerName: t.ServerName, Stores: t.Files().Stores,
		AllowCommonName: t.AllowCommonName,
		Mechanism:       s.Mechanism, Username: s.Username, PasswordFile: s.PasswordFile, LoginTimeout: s.Timeout,
		Tokens: tokens(s), TokenFile: s.OAuth.TokenFile, Extensions: s.OAuth.Extensions,
		Kerberos: connection.KerberosOptions(s.Kerberos),
	}
	if s.PasswordFile == "" {
		o.Password = s.Password.Reveal
	}
	return o
}

// latestCore passes log entries to a logger that can be replaced. It does not support With.
type latestCore struct {
	zapcore.Core // a no-op Core, which supplies the methods that latestCore does not define
	to           atomic.Pointer[zap.Logger]
}

// Enabled implements zapcore.Core.
func (c *latestCore) Enabled(zapcore.Level) bool { return c.to.Load() != nil }

// Check implements zapcore.Core.
func (c *latestCore) Check(entry zapcore.Entry, checked *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if to := c.to.Load(); to != nil {
		return to.Core().Check(entry, checked)
	}
	return checked
}
