package command

import (
	"github.com/spf13/cobra"

	"delay-scheduler/config"
)

// Config holds the flags that select and override the configuration.
type Config struct {
	File      string
	overrides func() (map[string]string, error)
}

// ConfigFlags adds -c and the flags of the common keys.
func ConfigFlags(c *cobra.Command) *Config {
	s := &Config{}
	c.Flags().StringVarP(&s.File, "config", "c", "", "configuration file (default: environment and built-in defaults only)")
	s.overrides = config.AddFlags(c.Flags())
	return s
}

// KeyFlag is a flag that overrides a configuration key.
type KeyFlag struct{ Name, Key, Usage string }

// GroupFlag is --group.
var GroupFlag = KeyFlag{"group", "group.id", "consumer group of the scheduler"}

// ClusterFlags adds -c, --brokers and others, for commands that only talk to a cluster.
func ClusterFlags(c *cobra.Command, others ...KeyFlag) *Config {
	s := &Config{}
	c.Flags().StringVarP(&s.File, "config", "c", "", "configuration file (default: environment and built-in defaults only)")
	flags := append([]KeyFlag{{"brokers", "kafka.brokers", "comma-separated broker addresses, host:port"}}, others...)
	for _, f := range flags {
		c.Flags().String(f.Name, "", f.Usage+" ("+f.Key+")")
	}
	s.overrides = func() (map[string]string, error) {
		given := map[string]string{}
		for _, f := range flags {
			if flag := c.Flags().Lookup(f.Name); flag.Changed {
				given[f.Key] = flag.Value.String()
			}
		}
		return given, nil
	}
	return s
}

// Load reads the configuration. Every error is a usage error.
func (s *Config) Load() (*config.Config, error) {
	overrides, err := s.overrides()
	if err != nil {
		return nil, Usage(err)
	}
	return LoadConfig(s.File, overrides)
}

// RunE adapts a function that needs the configuration to cobra.Command.RunE.
func (s *Config) RunE(run func(cfg *config.Config, args []string) error) func(*cobra.Command, []string) error {
	return func(_ *cobra.Command, args []string) error {
		cfg, err := s.Load()
		if err != nil {
			return err
		}
		return run(cfg, args)
	}
}

// LoadConfig is config.Load with every problem listed in one usage error.
func LoadConfig(file string, overrides map[string]string) (*config.Config, error) {
	cfg, err := config.Load(file, overrides)
	if err != nil {
		return nil, UsageList("configuration", "configuration: ", err)
	}
	return cfg, nil
}
