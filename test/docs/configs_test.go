package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

const defaultGroup = "delay-scheduler"

var (
	yamlBlock = regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$")
	// runCommand matches a printed command that starts a scheduler, and withFile one that gives it a file or a topic.
	runCommand = regexp.MustCompile(`(?m)^ *((bin/)?scheduler run|docker run .* delay-scheduler( run\b|$)|helm (install|upgrade --install)).*$`)
	withFile   = regexp.MustCompile(`\.yaml\b|--topic `)
)

// exampleConfig has the checked keys of a scheduler.yaml, or of the Helm values or ConfigMap that contain one.
type exampleConfig struct {
	Kafka, Targets any
	Group          struct{ ID string }
	Sources        []any
	Config         *exampleConfig
	Data           map[string]string
}

func parseExample(t *testing.T, text string) exampleConfig {
	t.Helper()
	var c exampleConfig
	require.NoError(t, yaml.Unmarshal([]byte(text), &c), text)
	if c.Config != nil {
		return *c.Config
	}
	if file := c.Data["scheduler.yaml"]; file != "" {
		return parseExample(t, file)
	}
	return c
}

// complete reports whether the example is a whole file, rather than a section such as a login or a list of sources.
func (c exampleConfig) complete() bool {
	hasTopics := c.Sources != nil || c.Targets != nil
	return c.Kafka != nil && hasTopics
}

// With the default group.id, unrelated deployments share a group.
func TestPrintedConfigsHaveOwnGroup(t *testing.T) {
	var complete []string
	for name, text := range load(t, os.DirFS("../..")).text {
		if !strings.HasSuffix(name, ".md") {
			continue
		}
		if strings.Contains(text, "scheduler config init --") { // The command's own tests check its file.
			complete = append(complete, name)
		}
		for _, block := range yamlBlock.FindAllStringSubmatch(text, -1) {
			t.Run(name, func(t *testing.T) {
				c := parseExample(t, block[1])
				if c.complete() {
					complete = append(complete, name)
					require.NotEmpty(t, c.Sources, "list the sources, which run requires")
					require.NotContains(t, []string{"", defaultGroup}, c.Group.ID, "give this example its own group.id:\n%s", block[1])
				}
			})
		}
	}
	require.Subset(t, complete, []string{
		"README.md", "docs/start/install.md", "docs/start/tutorial.md", "docs/operate/operations.md", "deploy/kubernetes/README.md",
	})
}

// These files are deployed as they are, so a change of their group.id would leave the commits behind.
func TestDeployedExamplesKeepTheirGroup(t *testing.T) {
	for name, group := range map[string]string{
		"scheduler.yaml":                    defaultGroup,
		"kubernetes/configmap.yaml":         defaultGroup,
		"kubernetes/sidecar-configmap.yaml": "orders-delay-scheduler",
	} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("../../deploy/" + name)
			require.NoError(t, err)
			c := parseExample(t, string(text))
			require.NotEmpty(t, c.Sources, "list the sources, which run requires")
			require.Equal(t, group, c.Group.ID)
		})
	}
}

func TestPrintedCommandsStartSchedulerWithFile(t *testing.T) {
	commands := 0
	for name, text := range load(t, os.DirFS("../..")).text {
		if !strings.HasSuffix(name, ".md") && name != "service/cli/run.go" {
			continue
		}
		for _, command := range runCommand.FindAllString(strings.ReplaceAll(text, "\\\n", " "), -1) {
			commands++
			require.Regexp(t, withFile, command, "%s: without sources, it does not start", name)
		}
	}
	require.GreaterOrEqual(t, commands, 5, "the pattern no longer finds the commands")
}
