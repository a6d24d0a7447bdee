package clientprops

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// The kinds of login. PLAIN and both SCRAM mechanisms take the same credentials, so they are one kind.
const (
	byPassword = "password"
	byOAuth    = "oauthbearer"
	byKerberos = "gssapi"
	byIAM      = "aws-msk-iam"
)

// kinds maps each value of kafka.sasl.mechanism to its kind of login.
var kinds = map[string]string{
	"plain": byPassword, "scram-sha-256": byPassword, "scram-sha-512": byPassword, byOAuth: byOAuth, byKerberos: byKerberos, byIAM: byIAM,
}

const (
	kafkaSecurity = "org.apache.kafka.common.security."
	oauthModule   = kafkaSecurity + "oauthbearer.OAuthBearerLoginModule"
	mskPackage    = "software.amazon.msk.auth.iam."
	mskHandler    = mskPackage + "IAMOAuthBearerLoginCallbackHandler"
	loginHandler  = "sasl.login.callback.handler.class"
	clientHandler = "sasl.client.callback.handler.class"
)

// classes lists, for each kind of login, the Java login modules and callback handlers that the scheduler has equivalents for.
var classes = map[string]struct{ modules, handlers []string }{
	byPassword: {modules: []string{kafkaSecurity + "plain.PlainLoginModule", kafkaSecurity + "scram.ScramLoginModule"}},
	byKerberos: {modules: []string{"com.sun.security.auth.module.Krb5LoginModule"}},
	byIAM:      {[]string{mskPackage + "IAMLoginModule", oauthModule}, []string{mskPackage + "IAMClientCallbackHandler", mskHandler}},
	byOAuth: {[]string{oauthModule}, []string{
		kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler", kafkaSecurity + "oauthbearer.secured.OAuthBearerLoginCallbackHandler",
		"io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
	}},
}

// sasl translates the SASL properties. wanted says whether security.protocol asks for a SASL login.
func (t *translator) sasl(protocol Property, wanted bool) {
	p := t.take("sasl.mechanism", "sasl.mechanisms")
	own := t.in.Own("kafka.sasl.mechanism")
	mechanism := strings.ToLower(strings.ReplaceAll(p.value, "_", "-"))
	switch {
	case mechanism == byOAuth && t.left[loginHandler].value == mskHandler:
		mechanism = byIAM
	case mechanism == "" && wanted && (own == "" || own == "none"):
		p = protocol
		mechanism = byKerberos // GSSAPI is the default in both Java and librdkafka
	case mechanism == "":
		mechanism = own
	}
	kind := kinds[mechanism]
	if kind == "" && own == "" {
		t.refuse(p, "want PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI or AWS_MSK_IAM, without quotes or a comment")
		return
	}
	t.set("kafka.sasl.mechanism", p.with(mechanism))
	if kind == "" || own != "" && kinds[own] != kind {
		return
	}
	before := len(t.Problems)
	t.login(kind)
	if t.ownsLogin(kind) {
		// The scheduler's configuration has its own credentials, so ignore the properties that could not be translated.
		for _, n := range t.Problems[before:] {
			t.Ignored = appendNew(t.Ignored, n.Name)
			delete(t.left, n.Name)
		}
		t.Problems = t.Problems[:before]
	}
}

func (t *translator) ownsLogin(kind string) bool {
	switch kind {
	case byOAuth:
		return t.owned(oauth+"token_file") != "" || t.owned(oauth+"token_url") != "" && t.owned(oauth+"client_secret") != ""
	case byIAM:
		return t.owned("kafka.sasl.aws.profile", "kafka.sasl.aws.role_arn") != ""
	}
	return t.owned("kafka.sasl.username") != "" && t.owned("kafka.sasl.password", keytabKey) != ""
}

func (t *translator) login(kind string) {
	for _, name := range []string{loginHandler, clientHandler} {
		if p := t.take(name); p.value != "" && !slices.Contains(classes[kind].handlers, p.value) {
			t.refuse(p, "the scheduler cannot run this Java class: set the credentials in kafka.sasl, such as kafka.sasl.oauth.token_file")
		}
	}
	o, ok := t.jaas(kind)
	if !ok {
		return
	}
	switch kind {
	case byPassword:
		for _, name := range []string{"username", "password"} {
			t.set("kafka.sasl."+name, o.take(name))
			t.set("kafka.sasl."+name, t.take("sasl."+name))
		}
		o.takeIf("tokenauth", "false")
		o.take("serviceName") // only Kerberos uses it
	case byOAuth:
		t.oauth(o)
	case byKerberos:
		t.kerberos(o)
	case byIAM:
		t.iam(o)
	}
	for i, option := range o.list {
		if o.taken[option.name] {
			continue
		}
		name := option.name
		if option.attached || !optionName.MatchString(name) {
			name = fmt.Sprint(i + 1)
		}
		t.refuse(o.from, "option "+name+" is not supported: check its spelling, or remove it if you can do without it")
	}
	for _, p := range t.remaining() { // Drop the settings of other mechanisms before unknown ones are refused.
		if kind != byOAuth && strings.HasPrefix(p.Name, "sasl.oauthbearer.") || kind != byKerberos && strings.HasPrefix(p.Name, "sasl.kerberos.") {
			t.ignore(t.take(p.Name))
		}
	}
	t.refuseUnknown("sasl.")
}

var optionName = regexp.MustCompile(`^[A-Za-z][A-Za-z._]{2,60}$`)

// options holds the options of the JAAS login module, and tracks which of them have been translated.
type options struct {
	from  Property
	list  []option
	taken map[string]bool
}

// jaas parses sasl.jaas.config, if it is set, and marks it as translated. It returns false if it has reported a problem.
func (t *translator) jaas(kind string) (options, bool) {
	o := options{from: t.take("sasl.jaas.config"), taken: map[string]bool{}}
	if o.from.value == "" {
		return o, true
	}
	m, err := parseJAAS(o.from.value)
	switch {
	case err != nil && t.providers && provided.MatchString(o.from.value):
		t.refuse(o.from, "config.providers is not supported: write the value itself, or set the credentials in kafka.sasl")
	case err != nil:
		t.refuse(o.from, err.Error())
	case !slices.Contains(classes[kind].modules, m.class):
		t.refuse(o.from, "want the login module "+strings.Join(classes[kind].modules, " or ")+", or another sasl.mechanism (the default is GSSAPI)")
	default:
		o.list = m.options
		return o, true
	}
	return o, false
}

// take marks the JAAS options with these names as translated, and returns the last one in the file. The names are synonyms.
func (o options) take(names ...string) Property {
	p := o.from.with("")
	for _, option := range o.list {
		if slices.Contains(names, option.name) {
			p.value = option.value
			o.taken[option.name] = true
		}
	}
	return p
}

// takeIf marks a JAAS option as translated if it has the given value. With any other value it is later
// reported as unsupported.
func (o options) takeIf(name, value string) {
	o.taken[name] = strings.EqualFold(o.take(name).value, value)
}

const keytabKey = "kafka.sasl.kerberos.keytab_file"

func (t *translator) kerberos(o options) {
	t.set("kafka.sasl.username", o.take("principal"))
	t.set("kafka.sasl.username", t.take("sasl.kerberos.principal"))
	t.set("kafka.sasl.kerberos.service_name", o.take("serviceName"))
	t.set("kafka.sasl.kerberos.service_name", t.take("sasl.kerberos.service.name"))
	for _, p := range []Property{o.take("keyTab"), t.take("sasl.kerberos.keytab")} {
		t.setPath(keytabKey, p.with(strings.TrimPrefix(strings.TrimPrefix(p.value, "file:"), "FILE:")), "kafka.sasl.password")
	}
	// Accept and ignore these options: with a keytab, they make no difference to the broker.
	o.take("useKeyTab", "storeKey", "useTicketCache", "ticketCache", "renewTGT", "renewTicket", "doNotPrompt", "refreshKrb5Config",
		"isInitiator", "client", "debug")
	if t.value(keytabKey) == "" && t.owned("kafka.sasl.password") == "" {
		i := slices.IndexFunc(t.all, func(p Property) bool { return p.Name == "security.protocol" })
		t.refuse(cmp.Or(o.from, t.all[max(i, 0)]), "the mechanism is GSSAPI, which is also the default, but no keytab is named and a ticket cache is not supported: "+
			"set sasl.mechanism, or "+keytabKey+", or kafka.sasl.password_file")
	}
}

var mskRegion = regexp.MustCompile(`\.kafka(?:-serverless)?\.([a-z0-9-]+)\.amazonaws\.com`)

func (t *translator) iam(o options) {
	t.set("kafka.sasl.aws.profile", o.take("awsProfileName"))
	t.set("kafka.sasl.aws.role_arn", o.take("awsRoleArn"))
	for _, name := range []string{"awsRoleSessionName", "awsStsRegion", "awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"} {
		if o.take(name).value != "" {
			t.Ignored = append(t.Ignored, "the JAAS option "+name)
		}
	}
	if t.owned("kafka.sasl.aws.region") != "" {
		return
	}
	region := cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	if m := mskRegion.FindStringSubmatch(t.value("kafka.brokers")); m != nil {
		region = m[1]
	}
	t.set("kafka.sasl.aws.region", o.from.with(region))
}
