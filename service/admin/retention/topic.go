package retention

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
)

// readTimeout limits one call of Topic.Facts. It is long because that call may read all pending records of a source topic.
const readTimeout = 10 * time.Minute

// Topic implements Source for a topic in a Kafka cluster. Name must be a source of Config.
type Topic struct {
	Admin  *kafkaadmin.Admin
	Config *config.Config
	Name   string
}

// Set implements Source.
func (t Topic) Set(ctx context.Context, key string, value time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	return t.Admin.AlterTopic(ctx, t.Name, map[string]string{key: strconv.FormatInt(value.Milliseconds(), 10)})
}

// Facts implements Source.
func (t Topic) Facts(ctx context.Context) (Facts, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	configs, err := t.Admin.TopicConfigs(ctx, t.Name)
	if err != nil {
		return Facts{}, err
	}
	src, _ := t.Config.SourceFor(t.Name)
	f := Facts{Carry: src.CarriesAll(), CarryAuto: src.CarriesAuto()}
	var ok bool
	if f.Retention, ok = duration(configs[t.Name]["retention.ms"]); !ok {
		return Facts{}, fmt.Errorf("the broker does not report retention.ms of %s, so any value might lower it", t.Name)
	}
	f.Segment, _ = duration(configs[t.Name]["segment.ms"])
	f.Unsafe = inspect.ErrText(t.addPending(ctx, &f))
	return f, nil
}

func duration(v kafkaadmin.ConfigValue) (_ time.Duration, ok bool) {
	d, limited, ok := preflight.Retention(map[string]string{"retention.ms": v.Value})
	if ok && !limited {
		return Unlimited, true
	}
	return d, ok
}

func (t Topic) addPending(ctx context.Context, f *Facts) error {
	id := t.Config.Group.ID
	backlog, err := inspect.ReadBacklog(ctx, t.Admin, id, t.Name)
	if err != nil {
		return err
	}
	if !f.Carry {
		if f.Delay, err = backlog.LongestDelay(ctx, t.Config, t.Name); err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	group, err := inspect.StableGroup(limited, t.Admin, id)
	if err != nil {
		return err
	}
	if len(group.Members) == 0 && !backlog.Empty() {
		return fmt.Errorf("records may be pending and no scheduler of group %s is running: start it", id)
	}
	f.Age = backlog.Age(time.Now())
	return sameRules(group, inspect.Settings(t.Config).Rules)
}

// sameRules returns an error unless every member of the scheduler's consumer group has the same source settings as this process.
func sameRules(group preflight.Group, rules map[string]string) error {
	if old := group.OldMembers(); len(old) > 0 {
		return errors.New("member " + old[0] + " is an older scheduler or another program: upgrade or stop it")
	}
	for _, m := range group.Members {
		for _, key := range []string{"sources", "sources[].carry", "sources[].max_delay", "sources[].base"} {
			if m.Subscription.Rules[key] != rules[key] {
				return fmt.Errorf("member %s differs from this configuration in %s: restart it with this one, or use its configuration here", m.Name(), key)
			}
		}
	}
	return nil
}
