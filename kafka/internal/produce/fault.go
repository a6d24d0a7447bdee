//go:build fault

package produce

import "os"

// faultLinger makes batches linger on an idle connection too. test/checker needs records to stay
// unsent long enough for a kill to lose them.
var faultLinger = os.Getenv("SCHEDULER_FAULT") == "commit-before-ack"
