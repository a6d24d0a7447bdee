// Package schedules tests recurring schedules through the binary. It uses no product code to write or judge them.
package schedules
