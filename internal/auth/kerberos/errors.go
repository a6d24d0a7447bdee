package kerberos

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/messages"
)

// errSecret means that the password or the key is not the one that the KDC has.
var errSecret = errors.New("the KDC does not accept")

// explain turns a failure into a message that names the setting to check and is the same on every attempt.
func (c *Client) explain(err error, service string) error {
	refusal, refused := errors.AsType[messages.KRBError](err)
	code := refusal.ErrorCode
	switch wrong := errors.Is(err, errSecret) || code == errorcode.KDC_ERR_PREAUTH_FAILED || code == errorcode.KRB_AP_ERR_BAD_INTEGRITY; {
	case wrong && c.keytab != nil:
		return fmt.Errorf("%w the key in %s, which may have been replaced since: export the current one to %s", errSecret, c.o.KeytabFile, KeyKeytab)
	case wrong:
		return fmt.Errorf("%w the password: check %s", errSecret, c.o.PasswordKey)
	case !refused:
		return err
	}
	switch code {
	case errorcode.KDC_ERR_C_PRINCIPAL_UNKNOWN, errorcode.KDC_ERR_WRONG_REALM:
		return fmt.Errorf("the KDC does not know the principal: check the name, the realm and their case in %s", KeyPrincipal)
	case errorcode.KDC_ERR_CLIENT_REVOKED, errorcode.KDC_ERR_NAME_EXP:
		return errors.New("the principal is locked, disabled or expired: enable it at the KDC")
	case errorcode.KDC_ERR_KEY_EXPIRED:
		return errors.New("the principal's password has expired: change it at the KDC, and replace the keytab or the password")
	case errorcode.KRB_AP_ERR_SKEW, errorcode.KDC_ERR_NEVER_VALID, errorcode.KRB_AP_ERR_TKT_NYV:
		return skewError(refusal.STime)
	case errorcode.KDC_ERR_ETYPE_NOSUPP:
		return fmt.Errorf("the KDC has no matching AES key: enable AES for the principal and for %s, and export the keytab again", service)
	}
	return fmt.Errorf("the KDC refused a ticket for %s with %s: check the KDC's log", service, errorcode.Lookup(code))
}

func skewError(kdcTime time.Time) error {
	skew := time.Since(kdcTime)
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return fmt.Errorf("clock skew: this machine is about %d min %s the KDC: synchronise both clocks, for example with NTP", skew.Abs().Round(time.Minute)/time.Minute, direction)
}

func unknownService(service, realm string) error {
	if other, ok := strings.CutPrefix(service, "krbtgt/"); ok {
		return fmt.Errorf("the brokers' realm %s does not trust %s: check [domain_realm] in the krb5.conf", other, realm)
	}
	return fmt.Errorf("the KDC does not know the broker's principal %s@%s: check kafka.sasl.kerberos.service_name, "+
		"and that kafka.brokers has the host names of the brokers' principals, not aliases or addresses", service, realm)
}
