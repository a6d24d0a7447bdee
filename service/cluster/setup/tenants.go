package setup

import (
	"delay-scheduler/config"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/service/recordview/mask"
)

// TenantMask hides the names of tenants if their header is masked or holds a credential.
func TenantMask(c *config.Config) tenant.Mask {
	return tenant.Mask(mask.New(c.DeadLetters.Mask).HidesHeader(c.Targets.TenantHeader))
}
