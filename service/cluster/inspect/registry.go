package inspect

import (
	"context"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
)

// WithSchemaRegistry checks the Schema Registry, if one is configured, and adds the result to findings. It is separate from the
// other checks, so that a starting scheduler does not wait for the registry.
func WithSchemaRegistry(ctx context.Context, c *config.Config, findings []preflight.Finding) []preflight.Finding {
	client, err := setup.SchemaRegistry(c, zap.NewNop())
	if client != nil {
		err = client.Check(ctx)
	} else if err == nil {
		return findings
	}
	return preflight.WithSchemaRegistry(findings, c.SchemaRegistry.URL, err)
}
