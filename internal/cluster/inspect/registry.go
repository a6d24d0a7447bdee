package inspect

import (
	"context"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/cluster/setup"
	"delay-scheduler/preflight"
)

// WithSchemaRegistry adds the finding about the Schema Registry, if one is configured. It is no part of the checks at
// startup, which must not wait for the registry.
func WithSchemaRegistry(ctx context.Context, c *config.Config, findings []preflight.Finding) []preflight.Finding {
	client, err := setup.SchemaRegistry(c, zap.NewNop())
	if client != nil {
		err = client.Check(ctx)
	} else if err == nil {
		return findings
	}
	return preflight.WithSchemaRegistry(findings, c.SchemaRegistry.URL, err)
}
