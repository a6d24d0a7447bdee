package config_test

import (
	"fmt"
	"log"

	"delay-scheduler/config"
)

// A consumer that passes cfg.Layout as retry.ConsumerOptions.Layout writes to the topics that the scheduler reads.
func ExampleConfig_Layout() {
	cfg, err := config.Load("testdata/example.yaml", nil)
	if err != nil {
		log.Fatal(err)
	}
	layout := cfg.Layout("payments.v1")
	fmt.Println(layout.Ladder, layout.DeadLetter)
	// Output: [payments.retry.30s payments.retry.5m] payments.dead
}
