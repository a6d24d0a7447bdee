// Package container lets schedulertest run the scheduler's image, through Testcontainers. Import it for that effect:
//
//	import _ "delay-scheduler/schedulertest/container"
//
// It is a module of its own, so that only its users depend on Testcontainers.
package container

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"

	"delay-scheduler/schedulertest/internal/launch"
)

const (
	brokerPort = "9092"
	httpPort   = "8080"
	configPath = "/scheduler.yaml"
	// logTimeout bounds reading the log of a failed test.
	logTimeout = 10 * time.Second
)

func init() { launch.Container = start }

func start(ctx context.Context, t testing.TB, image, config string, args []string) (launch.Addresses, error) {
	var files []testcontainers.ContainerFile
	if config != "" {
		text, err := os.ReadFile(config)
		if err != nil {
			return launch.Addresses{}, fmt.Errorf("read configuration: %w", err)
		}
		// Unlike a mount, a copy works with a remote Docker, and the image's user can read it.
		files = append(files, testcontainers.ContainerFile{Reader: bytes.NewReader(text), ContainerFilePath: configPath, FileMode: 0o644})
		args = slices.Concat(args, []string{"-c", configPath})
	}
	deadline, _ := ctx.Deadline()
	ready := wait.ForLog(`{"brokers":"`).WithPollInterval(20 * time.Millisecond)
	c, err := testcontainers.Run(ctx, image,
		testcontainers.WithCmd(slices.Concat(args, []string{"--listen", "0.0.0.0:" + brokerPort, "--http", "0.0.0.0:" + httpPort})...),
		testcontainers.WithFiles(files...),
		testcontainers.WithExposedPorts(brokerPort+"/tcp", httpPort+"/tcp"),
		testcontainers.WithWaitStrategyAndDeadline(time.Until(deadline), ready.WithStartupTimeout(time.Until(deadline))),
	)
	if c == nil {
		return launch.Addresses{}, fmt.Errorf("create a container of the image %s: %w: "+
			"check that Docker runs, and build the image (make image) or name another in DELAY_SCHEDULER_IMAGE", image, err)
	}
	testcontainers.CleanupContainer(t, c, testcontainers.StopTimeout(0))
	if err != nil {
		return launch.Addresses{}, fmt.Errorf("the image %s is not ready: %w\n%s", image, err, logTail(c))
	}
	launch.LogOnFailure(t, func() string { return logTail(c) })
	brokers, brokerErr := c.PortEndpoint(ctx, brokerPort+"/tcp", "")
	url, httpErr := c.PortEndpoint(ctx, httpPort+"/tcp", "http")
	return launch.Addresses{Brokers: brokers, HTTP: url}, errors.Join(brokerErr, httpErr)
}

func logTail(c testcontainers.Container) string {
	ctx, cancel := context.WithTimeout(context.Background(), logTimeout)
	defer cancel()
	logs, err := c.Logs(ctx)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = logs.Close() }()
	text, _ := io.ReadAll(logs) // A part of the log is better than none.
	return launch.Tail(text)
}
