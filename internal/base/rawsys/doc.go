// Package rawsys makes short, non-blocking system calls without telling Go's scheduler.
//
// An ordinary system call in an otherwise idle process wakes the runtime's monitor thread, which then polls every 20 µs and
// may hand the processor to another thread. A process that sends a request every millisecond pays that each time.
//
// Outside Linux, and under the race detector, which must see socket I/O, connections make the ordinary calls.
package rawsys
