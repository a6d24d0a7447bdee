package setup_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/setup"
)

func TestMaskOnTheHeaderHidesTenants(t *testing.T) {
	for _, tc := range []struct{ header, mask, want string }{
		{"tenant", "card_number", "hooks/eu/acme"},
		{"Tenant-ID", "tenant*", "hooks/***"},
		{"x-api-key", "", "hooks/***"},
		{"", "card_number", "hooks/eu/acme"},
	} {
		var c config.Config
		c.Targets.TenantHeader = tc.header
		c.DeadLetters.Mask = []string{tc.mask}
		mask := setup.TenantMask(&c)
		require.Equal(t, tc.want, mask.Joined("hooks/eu/acme"), tc.header)
		require.Equal(t, "hooks", mask.Joined("hooks"))
	}
}
