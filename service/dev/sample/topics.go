package sample

import (
	"cmp"
	"strconv"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/tenant"
)

const day = 24 * time.Hour

const (
	orders        = "orders"
	payments      = "payments"
	emails        = "emails"
	subscriptions = "subscriptions"
	// newsletter is a second target of emails-delay. It has a rate limit.
	newsletter = "newsletter"
)

const (
	// newsletterRate is the rate limit of the newsletter topic, in records per second.
	newsletterRate = 200
	// maskedField is the JSON field of a payment that dead_letters.mask hides.
	maskedField = "card_number"
	// segmentBytes is the sample topics' segment.bytes. It is small, because retention frees disk only in whole segments.
	segmentBytes = 4 << 20
)

// Several sellers send newsletters. They are the tenants of that target.
const (
	tenantHeader = "seller"
	noisyTenant  = "megamart"
)

var quietTenants = []string{"bookshop", "bakery", "florist"}

// Topic is a topic that the shop needs.
type Topic struct {
	Name       string
	Partitions int
	Configs    map[string]string
}

// Topics lists the shop's topics. Their retention bounds the disk and memory of a long run.
func Topics(c *config.Config) []Topic {
	all := []Topic{
		{c.StateTopic(), 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": strconv.Itoa(segmentBytes)}},
		topic(newsletter, 2, 6*time.Hour),
	}
	for _, s := range services {
		layout := delay.DefaultLayout(s.topic)
		all = append(all,
			topic(s.topic, 2, 6*time.Hour),
			topic(layout.Delay[0], 2, s.delayRetention),
			topic(layout.Retry[0], 2, 2*day),
			topic(delay.RedeliveryTopic(s.topic, s.group), 2, 6*time.Hour),
			topic(layout.DeadLetter, 1, 30*day))
	}
	return all
}

func topic(name string, partitions int, retention time.Duration) Topic {
	return Topic{name, partitions, map[string]string{
		"retention.ms":  strconv.FormatInt(retention.Milliseconds(), 10),
		"segment.bytes": strconv.Itoa(segmentBytes),
		"segment.ms":    strconv.FormatInt(retention.Milliseconds()/4, 10), // with carry on, `scheduler check` expects this value
	}}
}

// Configure adds the sample shop's dead_letters.mask, tenant header and rate limits to a configuration. It keeps a mask or a
// header that is already set.
func Configure(c *config.Config) {
	if len(c.DeadLetters.Mask) == 0 {
		c.DeadLetters.Mask = []string{maskedField}
	}
	c.Targets.TenantHeader = cmp.Or(c.Targets.TenantHeader, tenantHeader)
	c.Targets.Limits = append(c.Targets.Limits,
		config.TargetLimit{Topics: []string{newsletter}, Rate: newsletterRate},
		config.TargetLimit{Topics: []string{tenant.Join(newsletter, noisyTenant)}, Rate: campaignSize, Per: campaignEvery})
}
