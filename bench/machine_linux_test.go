package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCPUModelMemoryAndLoadAreReadFromProcfs(t *testing.T) {
	m := machine{CPU: "unknown CPU"}
	m.readHardware(fakeProc(t, map[string]string{"cpuinfo": "processor\t: 0\n"}))
	require.Equal(t, machine{CPU: "unknown CPU"}, m)

	m.readHardware(fakeProc(t, map[string]string{
		"cpuinfo": "processor\t: 0\nmodel name\t: A CPU @ 2.00GHz\nprocessor\t: 1\nmodel name\t: B\n",
		"meminfo": "MemTotal: 8388608 kB\n",
		"loadavg": "0.50 1.00 2.00 1/100 4711\n",
	}))
	require.Equal(t, machine{CPU: "A CPU @ 2.00GHz", Memory: "8 GiB", Load: "0.50"}, m)
}
