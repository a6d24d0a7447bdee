package testkafka

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// requireVersion fails the test if EnvRequiredVersion names another version than the cluster's.
func (c *Cluster) requireVersion() {
	c.t.Helper()
	want := os.Getenv(EnvRequiredVersion)
	if want == "" {
		return
	}
	if c.version != want {
		c.t.Fatalf("%s is %s, but the broker's version is %q", EnvRequiredVersion, want, c.version)
	}
	c.ask(func(ctx context.Context, a *admin) error { return a.checkProtocol(ctx, want) })
}

// checkProtocol returns an error unless the broker offers the requests of that version of Kafka. They show the major and
// the minor version only.
func (a *admin) checkProtocol(ctx context.Context, version string) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "testkafka"
	req.ClientSoftwareVersion = "1"
	resp, err := req.RequestWith(ctx, a.client)
	if err != nil {
		return fmt.Errorf("ask for the broker's API versions: %w", err)
	}
	offered := kversion.FromApiVersionsResponse(resp).VersionGuess()
	if !strings.HasPrefix("v"+version, offered+".") {
		return fmt.Errorf("the broker offers the requests of Kafka %s, want those of %s", offered, version)
	}
	return nil
}
