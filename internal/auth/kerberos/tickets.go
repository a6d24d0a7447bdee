package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

var errMalformed = errors.New("the KDC's answer is malformed: check that the address is a KDC's")

// fetch gets a ticket-granting ticket from the KDC, and exchanges it for a ticket for the service. The ticket-granting ticket is
// not cached: fetches are rare, and a fresh one gives each service ticket its full lifetime.
func (c *Client) fetch(ctx context.Context, service string, s secret) (t *ticket, err error) {
	defer survive(&err, errMalformed)
	config := *c.config()
	// List first the encryption types for which the client has a key, and then the other AES types. The KDC picks the first
	// usable type from this one list, both for the client's key and for the session key.
	own := s.encryptionTypes()
	others := slices.DeleteFunc(slices.Clone(aes), func(id int32) bool { return slices.Contains(own, id) })
	config.LibDefaults.DefaultTktEnctypeIDs = slices.Concat(own, others)
	config.LibDefaults.DefaultTGSEnctypeIDs = aes
	if t, err = c.logIn(ctx, &config, s); err == nil {
		t, err = c.serviceTicket(ctx, &config, t, service)
	}
	err = c.explain(err, service)
	if c.o.Fetched != nil && !errors.Is(ctx.Err(), context.Canceled) {
		c.o.Fetched(err)
	}
	return t, err
}

// encryptionTypes returns the encryption types for which the client has a key. A password yields a key of every AES type.
func (s secret) encryptionTypes() []int32 {
	if s.keytab == nil {
		return aes
	}
	var ids []int32
	for _, e := range s.keytab.Entries {
		ids = append(ids, e.Key.KeyType)
	}
	return ids
}

func (c *Client) principalName() types.PrincipalName {
	return types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, c.name)
}

// logIn returns a ticket-granting ticket (RFC 4120, 3.1).
func (c *Client) logIn(ctx context.Context, config *krbconfig.Config, s secret) (*ticket, error) {
	request, err := messages.NewASReqForTGT(c.realm, config, c.principalName())
	if err != nil {
		return nil, err
	}
	response, err := c.ask(ctx, config, c.realm, &request)
	var hints types.PADataSequence // the encryption type and the salt of our key
	if refusal, ok := errors.AsType[messages.KRBError](err); ok && refusal.ErrorCode == errorcode.KDC_ERR_PREAUTH_REQUIRED {
		if hints.Unmarshal(refusal.EData) != nil {
			return nil, errMalformed
		}
		if request.PAData, err = c.preauthenticate(s, hints); err == nil {
			response, err = c.ask(ctx, config, c.realm, &request)
		}
	}
	if err != nil {
		return nil, err
	}
	var reply messages.ASRep
	if reply.Unmarshal(response) != nil {
		return nil, errMalformed
	}
	if own := types.PADataSequence(reply.PAData); !own.Contains(patype.PA_ETYPE_INFO2) {
		reply.PAData = hints
	}
	reply.EncPart.KVNO = 0 // Accept any key version, like kinit. Keytabs made from a password often have a wrong version number.
	own := credentials.New(c.name, c.realm)
	if s.keytab != nil {
		own.WithKeytab(s.keytab)
	} else {
		own.WithPassword(s.password)
	}
	ok, err := reply.Verify(config, own, request)
	switch issued := reply.DecryptedEncPart.AuthTime; {
	case ok:
		return newTicket(reply.KDCRepFields), nil
	case reply.CRealm != c.realm || !reply.CName.Equal(request.ReqBody.CName):
		return nil, fmt.Errorf("the KDC calls the principal %q: write it so in %s", reply.CName.PrincipalNameString()+"@"+reply.CRealm, KeyPrincipal)
	case issued.IsZero():
		return nil, errSecret
	case time.Since(issued).Abs() > config.LibDefaults.Clockskew:
		return nil, skewError(issued)
	}
	return nil, fmt.Errorf("verify the KDC's answer: %w", err)
}

// preauthenticate returns the current time, encrypted with the key that the KDC's hints ask for.
func (c *Client) preauthenticate(s secret, hints types.PADataSequence) (types.PADataSequence, error) {
	key, err := c.key(s, hints)
	if err != nil {
		return nil, err
	}
	now, err := types.GetPAEncTSEncAsnMarshalled()
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(now, key, keyusage.AS_REQ_PA_ENC_TIMESTAMP, 0)
	if err != nil {
		return nil, err
	}
	value, err := encrypted.Marshal()
	return types.PADataSequence{{PADataType: patype.PA_ENC_TIMESTAMP, PADataValue: value}}, err
}

func (c *Client) key(s secret, hints types.PADataSequence) (key types.EncryptionKey, err error) {
	for _, hint := range hints {
		offered, _ := hint.GetETypeInfo2() // Ignore the error, which only means that the hint is not an ETYPE-INFO2.
		for _, info := range offered {
			switch {
			case !slices.Contains(s.encryptionTypes(), info.EType):
				continue
			case s.keytab != nil:
				key, _, err = s.keytab.GetEncryptionKey(c.principalName(), c.realm, 0, info.EType)
			default:
				key, _, err = crypto.GetKeyFromPassword(s.password, c.principalName(), c.realm, info.EType, hints)
			}
			return key, err
		}
	}
	return key, messages.KRBError{ErrorCode: errorcode.KDC_ERR_ETYPE_NOSUPP}
}

// serviceTicket exchanges a ticket-granting ticket for a service ticket (RFC 4120, 3.3). The service may be in another realm that
// directly trusts the client's realm. That realm is found in the krb5.conf, or through a referral from the client's KDC.
func (c *Client) serviceTicket(ctx context.Context, config *krbconfig.Config, tgt *ticket, service string) (*ticket, error) {
	_, host, _ := strings.Cut(service, "/")
	first := service
	if realm := cmp.Or(realmOf(config, host), c.realm); realm != c.realm {
		first = "krbtgt/" + realm
	}
	t, err := c.exchange(ctx, config, c.realm, tgt, first)
	if err == nil && t.grants() != "" {
		t, err = c.exchange(ctx, config, t.grants(), t, service)
	}
	if err == nil && t.grants() != "" {
		return nil, fmt.Errorf("%s is in a realm that trusts %s only through another: use a principal in the brokers' realm", service, c.realm)
	}
	return t, err
}

func (c *Client) exchange(ctx context.Context, config *krbconfig.Config, realm string, tgt *ticket, service string) (*ticket, error) {
	request, err := messages.NewTGSReq(c.principalName(), realm, config, tgt.Ticket, tgt.key, types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, service), false)
	if err != nil {
		return nil, err
	}
	response, err := c.ask(ctx, config, realm, &request)
	if refusal, ok := errors.AsType[messages.KRBError](err); ok && refusal.ErrorCode == errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN {
		return nil, unknownService(service, realm)
	}
	if err != nil {
		return nil, err
	}
	var reply messages.TGSRep
	if reply.Unmarshal(response) != nil || reply.DecryptEncPart(tgt.key) != nil {
		return nil, errMalformed
	}
	if ok, err := reply.Verify(config, request); !ok {
		return nil, fmt.Errorf("verify the KDC's answer: %w", err)
	}
	return newTicket(reply.KDCRepFields), nil
}

func (c *Client) ask(ctx context.Context, config *krbconfig.Config, realm string, request interface{ Marshal() ([]byte, error) }) ([]byte, error) {
	encoded, err := request.Marshal()
	if err != nil {
		return nil, err
	}
	return c.kdcs.send(ctx, config, realm, encoded)
}

func newTicket(reply messages.KDCRepFields) *ticket {
	part := reply.DecryptedEncPart
	return &ticket{Ticket: reply.Ticket, key: part.Key, lifetime: part.EndTime.Sub(cmp.Or(part.StartTime, part.AuthTime))}
}

// grants returns the realm for which t is a ticket-granting ticket, or "" if t is a service ticket.
func (t *ticket) grants() string {
	if name := t.SName.NameString; len(name) == 2 && name[0] == "krbtgt" {
		return name[1]
	}
	return ""
}
