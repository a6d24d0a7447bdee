package setup

import (
	"net/http"
	"strings"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/auth/credential"
	"delay-scheduler/service/recordview/schemaregistry"
)

// SchemaRegistry returns the client of the configured registry, or nil if there is none.
func SchemaRegistry(c *config.Config, log *zap.Logger) (*schemaregistry.Client, error) {
	r := c.SchemaRegistry
	if len(r.URLs()) == 0 {
		return nil, nil
	}
	password, err := Secret("schema_registry.password", r.Password, r.PasswordFile, log)
	if err != nil {
		return nil, err
	}
	token, err := Secret("schema_registry.token", r.Token, r.TokenFile, log)
	if err != nil {
		return nil, err
	}
	o := schemaregistry.Options{URLs: r.URLs(), Timeout: r.Timeout, Authorize: func(req *http.Request) error {
		if token != nil {
			req.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token()))
		} else if password != nil {
			req.SetBasicAuth(r.Username, password())
		}
		return nil
	}}
	if r.TLS != (config.KafkaTLS{Enabled: r.TLS.Enabled}) {
		files, err := credential.OpenTLS("schema_registry.tls", r.TLS.Files(), func(key string, err error) { LogReload(log, key)(err) })
		if err != nil {
			return nil, err
		}
		o.TLS = files.Config
	}
	return schemaregistry.New(o)
}
