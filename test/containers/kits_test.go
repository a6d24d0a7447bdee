package containers

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// missingImage has its registry on a closed port of this machine, so that Docker's attempt to pull it asks no other.
func missingImage(t *testing.T) string { return "127.0.0.1:" + freePort(t) + "/no-such-image:1" }

// guideBlocks returns the code blocks of a language in one section of docs/guides/testing.md.
func guideBlocks(t *testing.T, heading, language string) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/testing.md")
	require.NoError(t, err)
	_, rest, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ := strings.Cut(rest, "\n## ")
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```$").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	require.NotEmpty(t, blocks, "no %s block under %q", language, heading)
	return blocks
}

// project is the directory of a user's service, next to a clone.
type project struct {
	t   *testing.T
	dir string
}

func newProject(t *testing.T) project {
	t.Helper()
	p := project{t: t, dir: filepath.Join(t.TempDir(), "shop")}
	require.NoError(t, os.Mkdir(p.dir, 0o755))
	require.NoError(t, os.Symlink(os.Getenv("CLONE"), filepath.Join(p.dir, "../delay-scheduler")))
	// Only its owner can read the file, and the image has another user.
	p.copyExample("scheduler.yaml")
	return p
}

func (p project) write(name, text string) {
	p.t.Helper()
	file := filepath.Join(p.dir, name)
	require.NoError(p.t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(p.t, os.WriteFile(file, []byte(text), 0o600))
}

// copyExample copies a file of examples/shop into the project.
func (p project) copyExample(name string) {
	p.t.Helper()
	text, err := os.ReadFile("../../examples/shop/" + name)
	require.NoError(p.t, err)
	p.write(name, string(text))
}

// try runs a script with the image, and without a binary to fall back on.
func (p project) try(image, script string) (string, error) {
	cmd := limited(p.t, "bash", "-euc", script)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), "DELAY_SCHEDULER_IMAGE="+image, "DELAY_SCHEDULER_BINARY=/none")
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func (p project) pass(image, script string) string {
	p.t.Helper()
	output, err := p.try(image, script)
	require.NoError(p.t, err, output)
	return output
}

func (p project) fail(image, script string) string {
	p.t.Helper()
	output, err := p.try(image, script)
	require.Error(p.t, err, output)
	return output
}

// kitImage returns a name of the scheduler's image for one test, and checks at the end that its containers are gone.
func kitImage(t *testing.T) string {
	t.Helper()
	_, scheduler := images(t)
	image := "delay-scheduler-test/kit:" + strings.ToLower(rand.Text())
	command(t, "docker", "tag", scheduler, image)
	t.Cleanup(func() {
		defer command(t, "docker", "rmi", "--no-prune", image)
		require.NotContains(t, command(t, "docker", "ps", "--all", "--format", "{{.Image}}"), image, "a container outlives its test")
	})
	return image
}

// requireMissingImageError checks that the script fails with the image's name and the fix.
func (p project) requireMissingImageError(script string) {
	p.t.Helper()
	image := missingImage(p.t)
	output := p.fail(image, script)
	require.Contains(p.t, output, image)
	require.Contains(p.t, output, "check that Docker runs")
}

func TestGoKitRunsTheGuidesTestInAContainer(t *testing.T) {
	image := kitImage(t)
	p := newProject(t)
	p.copyExample("shop_test.go")
	p.copyExample("shop.go")
	require.Contains(t, p.fail(image, guideBlocks(t, "Go", "sh")[0]), "needs Testcontainers")

	p.write("container_test.go", guideBlocks(t, "In a container", "go")[0])
	output := p.pass(image, `export GOFLAGS="${GOFLAGS:-} -v"; `+guideBlocks(t, "In a container", "sh")[0])
	require.Equal(t, 4, strings.Count(output, "--- PASS"), output)
	p.requireMissingImageError("go test -run Unpaid")
	require.Contains(t, p.fail(image, "echo 'delivery: sometimes' >scheduler.yaml; go test -run Unpaid"), "/scheduler.yaml:1")
	require.Contains(t, p.fail(image, "rm scheduler.yaml; go test -run Unpaid"), "read configuration")
}

func TestPythonKitRunsTheGuidesTestInAContainer(t *testing.T) {
	image := kitImage(t)
	command(t, "../clients/install.sh")
	python, err := filepath.Abs("../../.cache/clients/venv/bin/python")
	require.NoError(t, err)
	p := newProject(t)
	p.copyExample("test_shop.py")
	pytest := fmt.Sprintf("PYTHONPATH=../delay-scheduler/clients/python/src %q -B -m pytest -q --tb=short", python)

	require.Contains(t, p.pass(image, pytest), "4 passed")
	p.requireMissingImageError(pytest + " -k unpaid")
	require.Contains(t, p.fail(image, "echo 'delivery: sometimes' >scheduler.yaml; "+pytest+" -k unpaid"), "/scheduler.yaml:1")
}

func TestJavaKitRunsTheGuidesTestInAContainer(t *testing.T) {
	image := kitImage(t)
	command(t, "../clients/install.sh")
	command(t, "../clients/maven.sh", "-q", "-DskipTests", "-Dcheckstyle.skip", "-pl", "junit,spring/boot4", "-am")
	script, err := filepath.Abs("../clients/junit.sh")
	require.NoError(t, err)
	p := newProject(t)
	// The library's own check of Docker would pull an image, and it repeats a failed pull for two minutes.
	junit := fmt.Sprintf("TESTCONTAINERS_CHECKS_DISABLE=true TESTCONTAINERS_PULL_TIMEOUT=2 %q boot4 1", script)

	require.Contains(t, p.pass(image, junit), "passed: 4")
	p.requireMissingImageError(junit)
}

func TestDevIsReachedFromAnotherContainerAtItsAdvertisedAddress(t *testing.T) {
	image := kitImage(t)
	p := newProject(t)
	p.write("compose.yaml", guideBlocks(t, "In a container", "yaml")[0])
	name := "kit" + strings.ToLower(rand.Text())
	compose := "docker-compose --ansi never -f compose.yaml -p " + name
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.pass(image, compose+" logs"))
		}
		p.pass(image, compose+" down -v --timeout 0")
	})
	p.pass(image, compose+" up -d")
	other := "docker run --rm --network " + name + "_default --env SCHEDULER_HTTP_TOKEN=secret " + image
	advance := other + " dev advance --set http.listen=scheduler:8080 "
	await(t, timeout, "dev", func(context.Context) error {
		if output, err := p.try(image, advance+"0s"); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
		return nil
	})

	p.pass(image, other+" send --brokers scheduler:9092 --topic orders-delay --target orders --delay 30m close")

	require.Contains(t, p.pass(image, advance+"29m"), "nothing was sent")
	require.Regexp(t, `orders +1\b`, p.pass(image, advance+"2m"))
}
