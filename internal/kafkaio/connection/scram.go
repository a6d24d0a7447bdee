package connection

import (
	"fmt"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

var scramHashes = map[sarama.SASLMechanism]scram.HashGeneratorFcn{
	sarama.SASLTypeSCRAMSHA256: scram.SHA256,
	sarama.SASLTypeSCRAMSHA512: scram.SHA512,
}

type scramClient struct {
	hash         scram.HashGeneratorFcn
	password     func() string
	conversation *scram.ClientConversation
}

// Begin starts a SCRAM exchange. It reads the password each time, because sarama logs in again when a session
// expires.
func (c *scramClient) Begin(user, _, authzID string) error {
	// Skip the SASLprep normalization that RFC 5802 asks for, because Kafka derives its keys from the raw password.
	client, err := c.hash.NewClientUnprepped(user, c.password(), authzID)
	if err != nil {
		return fmt.Errorf("the user name or password cannot be used: check kafka.sasl.username and the password: %w", err)
	}
	c.conversation = client.NewConversation()
	return nil
}

// Step implements sarama.SCRAMClient.
func (c *scramClient) Step(challenge string) (string, error) {
	answer, err := c.conversation.Step(challenge)
	if err != nil {
		return "", &loginError{err}
	}
	return answer, nil
}

// Done implements sarama.SCRAMClient.
func (c *scramClient) Done() bool { return c.conversation.Done() }

// loginError means that the broker failed to prove that it knows the password.
type loginError struct{ err error }

func (e *loginError) Error() string { return fmt.Sprintf("log in by SCRAM: %v", e.err) }

func (e *loginError) Unwrap() error { return e.err }
