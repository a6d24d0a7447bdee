//go:build clients

package clients

import (
	"crypto/rand"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

func TestSpringStarterRunsAfterAOTProcessing(t *testing.T) {
	broker := starterBroker(t)
	for _, starter := range []string{boot3, boot4} {
		t.Run(starter, func(t *testing.T) {
			t.Parallel()
			topic := "aot" + strings.ToLower(rand.Text()[:10])
			createBusinessTopics(broker, topic, topic)
			testkafka.ProduceTo(t, broker, &kgo.Record{Topic: topic, Value: []byte(topic)})
			program := buildBoot(t, starter, "shop.Shop", "testdata/aot/Shop.java").processAOT(t)
			p := runBoot(t, []string{"-Dspring.aot.enabled=true", "-cp", program.classpath, program.main},
				"topic="+topic, "spring.kafka.bootstrap-servers="+broker.Addrs()[0], "spring.kafka.consumer.auto-offset-reset=earliest")

			require.Eventually(t, func() bool {
				return committedRecords(t, broker, topic, topic) == 1 || !p.Running()
			}, patience, 100*time.Millisecond)
			require.True(t, p.Running(), p.Output())
			require.Equal(t, []string{topic}, values(testkafka.ReadExactly(t, broker, topic+"-retry", 1)))
			require.Equal(t, []string{"generated: true"}, values(testkafka.ReadExactly(t, broker, topic+"-delay", 1)))
		})
	}
}

// processAOT does what the goal process-aot of Spring Boot's Maven plugin does: it generates sources and compiles them.
func (p bootProgram) processAOT(t *testing.T) bootProgram {
	t.Helper()
	sources := t.TempDir()
	resources := t.TempDir()
	classes := t.TempDir()
	output, err := bootCommand([]string{
		"-cp", p.classpath, "org.springframework.boot.SpringApplicationAotProcessor", p.main, sources, resources, classes, "example", "shop",
	}).CombinedOutput()
	require.NoError(t, err, "%s", output)

	classpath := strings.Join([]string{classes, resources, p.classpath}, ":")
	args := []string{"-J-XX:TieredStopAtLevel=1", "-proc:none", "-parameters", "-cp", classpath, "-d", classes}
	require.NoError(t, filepath.WalkDir(sources, func(file string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(file, ".java") {
			args = append(args, file)
		}
		return err
	}))
	output, err = exec.Command("javac", args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return bootProgram{classpath, p.main}
}
