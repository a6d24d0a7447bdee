package kerberos

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Exchange is the client's side of one SASL login. The client sends Request, the broker sends a challenge, and the
// client sends Respond's answer.
type Exchange struct {
	client *Client
	ticket *ticket
}

// Request returns the first message of the login: a GSSAPI token that holds the service ticket (RFC 4121, 4.1).
func (e *Exchange) Request() ([]byte, error) {
	authenticator, err := types.NewAuthenticator(e.client.realm, e.client.principalName())
	if err != nil {
		return nil, fmt.Errorf("make an authenticator: %w", err)
	}
	// The checksum field has the length of the channel bindings, empty bindings and the flags.
	checksum := append(binary.LittleEndian.AppendUint32(nil, 16), make([]byte, 16)...)
	checksum = binary.LittleEndian.AppendUint32(checksum, gssapi.ContextFlagInteg)
	authenticator.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: checksum}
	request, err := messages.NewAPReq(e.ticket.Ticket, e.ticket.key, authenticator)
	if err != nil {
		return nil, fmt.Errorf("encrypt the authenticator: %w", err)
	}
	encoded, err := request.Marshal()
	mechanism, oidErr := asn1.Marshal(gssapi.OIDKRB5.OID())
	if err := errors.Join(err, oidErr); err != nil {
		return nil, fmt.Errorf("encode the ticket: %w", err)
	}
	tokenID := []byte{1, 0} // AP-REQ
	return asn1tools.AddASNAppTag(slices.Concat(mechanism, tokenID, encoded), 0), nil
}

// noSecurityLayer selects a connection without GSSAPI signing or encryption. Kafka supports only this mode, and encrypts with
// TLS.
const noSecurityLayer = 1

// Respond checks that the challenge is signed with the session key, which only the real broker can read from the ticket.
// It returns the last message of the login (RFC 4752, 3.1).
func (e *Exchange) Respond(challenge []byte) ([]byte, error) {
	var offer gssapi.WrapToken
	signed := offer.Unmarshal(challenge, true) == nil
	if signed {
		signed, _ = offer.Verify(e.ticket.key, keyusage.GSSAPI_ACCEPTOR_SEAL)
	}
	if !signed {
		return nil, fmt.Errorf("the broker did not prove that it is %s: check kafka.brokers and the broker's keytab", e.ticket.SName.PrincipalNameString())
	}
	answer, err := gssapi.NewInitiatorWrapToken([]byte{noSecurityLayer, 0, 0, 0}, e.ticket.key)
	if err != nil {
		return nil, fmt.Errorf("sign the answer: %w", err)
	}
	return answer.Marshal()
}
