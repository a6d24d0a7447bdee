package deploy

import (
	"encoding/json"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	alb             = "alb.ingress.kubernetes.io/"
	nginx           = "nginx.ingress.kubernetes.io/"
	classAnnotation = "kubernetes.io/ingress.class"
	certificateARN  = "arn:aws:acm:eu-west-1:111122223333:certificate/a"
	bothListeners   = `[{"HTTP": 80}, {"HTTPS": 443}]`
)

type annotations map[string]string

// with returns a copy that has one more annotation.
func (a annotations) with(key, value string) annotations {
	result := maps.Clone(a)
	result[key] = value
	return result
}

var (
	authURL = annotations{nginx + "auth-url": "https://sso.example.com/oauth2/auth"}
	// oidc gets the controller's default listener, and oidcHTTPS has its own.
	oidc      = annotations{alb + "auth-type": "oidc", alb + "auth-idp-oidc": `{"secretName": "sso"}`}
	oidcHTTPS = oidc.with(alb+"listen-ports", `[{"HTTPS": 443}]`)
)

// annotated describes an Ingress and the console's Service, in a release that has an operator role.
type annotated struct {
	class         string
	ingress       annotations
	service       annotations
	authenticates bool
}

func (a annotated) install(t *testing.T) (out string, ok bool) {
	t.Helper()
	ingress, err := json.Marshal(map[string]any{
		"enabled": true, "hosts": []string{"ops.example.com"}, "tlsSecret": "ops-tls",
		"className": a.class, "annotations": a.ingress, "authenticates": a.authenticates,
	})
	require.NoError(t, err)
	service, err := json.Marshal(map[string]any{"annotations": a.service})
	require.NoError(t, err)
	return dryRun(t, "ingress: "+string(ingress)+"\nservice: "+string(service)+"\n"+operatorRole)
}

// refusal has the values that the chart must refuse, and two parts of its error.
type refusal struct {
	values annotated
	names  string
	fix    string
}

// requireRefusals also checks that ingress.authenticates overrides each refusal.
func requireRefusals(t *testing.T, refusals map[string]refusal) {
	t.Helper()
	for name, r := range refusals {
		t.Run(name, func(t *testing.T) {
			out, ok := r.values.install(t)
			require.False(t, ok, "the chart was rendered")
			require.Contains(t, out, r.names)
			require.Contains(t, out, r.fix)
			require.Contains(t, out, "set ingress.authenticates to true")

			r.values.authenticates = true
			out, ok = r.values.install(t)
			require.True(t, ok, out)
		})
	}
}

func onALB(a annotations) annotated   { return annotated{class: "alb", ingress: a} }
func onNginx(a annotations) annotated { return annotated{class: "nginx", ingress: a} }

func TestChartRefusesALBListenerWithoutLogin(t *testing.T) {
	const fix = `set ` + alb + `listen-ports to '[{"HTTPS": 443}]'`
	ports := func(value string) annotations { return oidc.with(alb+"listen-ports", value) }
	redirect := func(a annotations, port string) annotated { return onALB(a.with(alb+"ssl-redirect", port)) }
	requireRefusals(t, map[string]refusal{
		"default listener":        {onALB(oidc), "listens on HTTP 80", fix},
		"default class":           {annotated{ingress: oidc}, "listens on HTTP 80", fix},
		"blank certificate":       {onALB(oidc.with(alb+"certificate-arn", " , ")), "listens on HTTP 80", fix},
		"certificate on request":  {onALB(oidc.with(alb+"create-acm-cert", "true")), "listens on HTTP 80", fix},
		"HTTP with a certificate": {onALB(ports(`[{"HTTP": 8080}]`).with(alb+"certificate-arn", certificateARN)), "listens on HTTP 8080", fix},
		"HTTP and HTTPS":          {onALB(ports(bothListeners)), "listens on HTTP 80", alb + "ssl-redirect"},
		"both in one entry":       {onALB(ports(`[{"HTTPS": 443, "HTTP": 80}]`)), "listens on HTTP 80", fix},
		"escaped protocol":        {onALB(ports(`[{"HTTPS": 443}, {"\u0048TTP": 80}]`)), "listens on HTTP 80", fix},
		"redirect action only": {
			onALB(ports(bothListeners).with(alb+"actions.ssl-redirect", `{"Type": "redirect"}`)), "listens on HTTP 80", fix,
		},
		"listeners on the Service": {annotated{class: "alb", ingress: oidc, service: oidcHTTPS}, "listens on HTTP 80", fix},

		// The controller rejects these, and leaves the load balancer's earlier listeners as they are.
		"no JSON":                {onALB(ports("HTTPS:443")), `listen-ports is "HTTPS:443"`, fix},
		"no listener":            {onALB(ports("[]")), `listen-ports is "[]"`, fix},
		"empty listeners":        {onALB(ports("").with(alb+"certificate-arn", certificateARN)), `listen-ports is ""`, fix},
		"unknown protocol":       {onALB(ports(`[{"https": 443}]`)), "listen-ports is", fix},
		"port in quotes":         {onALB(ports(`[{"HTTPS": "443"}]`)), "listen-ports is", fix},
		"redirect is no port":    {redirect(ports(bothListeners), "true"), `ssl-redirect is "true"`, "HTTPS port"},
		"empty redirect":         {redirect(ports(bothListeners), ""), `ssl-redirect is ""`, "HTTPS port"},
		"redirect to HTTP":       {redirect(ports(bothListeners), "80"), `ssl-redirect is "80"`, "HTTPS port"},
		"redirect without HTTPS": {redirect(oidc, "443"), `ssl-redirect is "443"`, alb + "listen-ports"},
	})
}

func TestChartRefusesALBLoginThatIsOff(t *testing.T) {
	const anonymous = alb + "auth-on-unauthenticated-request"
	overridden := func(key, value string) annotated {
		return annotated{class: "alb", ingress: oidcHTTPS, service: annotations{key: value}}
	}
	requireRefusals(t, map[string]refusal{
		"none":                {onALB(oidcHTTPS.with(alb+"auth-type", "none")), `auth-type is "none" in ingress.annotations`, "oidc or cognito"},
		"empty":               {onALB(oidcHTTPS.with(alb+"auth-type", "")), `auth-type is "" in ingress.annotations`, "oidc or cognito"},
		"none on the Service": {overridden(alb+"auth-type", "none"), `auth-type is "none" in service.annotations`, "oidc or cognito"},
		"optional":            {onALB(oidcHTTPS.with(anonymous, "allow")), `request is "allow" in ingress.annotations`, "authenticate or deny"},
		"optional on Service": {overridden(anonymous, "allow"), `request is "allow" in service.annotations`, "authenticate or deny"},
		"no provider":         {onALB(oidcHTTPS.with(alb+"auth-type", "cognito")), "auth-type is cognito", "set " + alb + "auth-idp-cognito"},
	})
}

func TestChartRefusesNginxLoginThatIsOff(t *testing.T) {
	refusals := map[string]refusal{}
	for _, c := range []struct{ key, value, fix string }{
		{"auth-url", "", "set it to the URL"},
		{"auth-url", "  ", "set it to the URL"},
		{"auth-url", "none", "set it to the URL"},
		{"satisfy", "any", "remove it"},
		{"satisfy", " any ", "remove it"},
		{"canary", "true", "remove it"},
		{"canary", "1", "remove it"},
		{"auth-always-set-cookie", "yes", "set it to true or false"},
		{"auth-request-redirect", "https://$host$request_uri", "use only letters"},
		{"auth-request-redirect", "/ui/%23", "use only letters"},
		{"auth-cache-duration", "200 5m; 401 1m", "200 202 10m, 401 5m"},
		{"auth-cache-key", "console", "$http_cookie"},
		{"auth-cache-key", "$http_host$request_uri", "$http_cookie"},
		{"auth-cache-key", "$remote_user", "$http_cookie"},
	} {
		refusals[c.key+"="+c.value] = refusal{onNginx(authURL.with(nginx+c.key, c.value)), nginx + c.key + ` is "` + c.value + `"`, c.fix}
	}
	for _, c := range []struct{ key, snippet, directive string }{
		{"configuration-snippet", "allow 10.0.0.0/8;\nsatisfy any;", "satisfy any"},
		{"server-snippet", "location /ui/x { auth_request off; }", "auth_request off"},
		{"auth-snippet", "if ($remote_addr = 10.0.0.1) { return 200; }", "return 200"},
	} {
		refusals[c.key] = refusal{onNginx(authURL.with(nginx+c.key, c.snippet)), nginx + c.key + ` has "` + c.directive + `"`, "remove it"}
	}
	requireRefusals(t, refusals)
}

func TestChartRefusesLoginOfAnotherController(t *testing.T) {
	both := maps.Clone(oidc)
	maps.Copy(both, authURL)
	requireRefusals(t, map[string]refusal{
		"unknown class":        {annotated{class: "traefik", ingress: authURL}, `ingress.className is "traefik"`, "use a class of"},
		"nginx login on ALB":   {onALB(authURL), alb + "auth-type is not set", "oidc or cognito"},
		"ALB login on nginx":   {onNginx(oidcHTTPS), nginx + "auth-url is not set", "set it to the URL"},
		"nginx behind an ALB":  {annotated{class: "nginx-alb", ingress: oidcHTTPS}, nginx + "auth-url is not set", "set it to the URL"},
		"class in annotation":  {annotated{ingress: authURL.with(classAnnotation, "gce")}, classAnnotation + ` is "gce"`, "use a class of"},
		"second class":         {onNginx(authURL.with(classAnnotation, "alb")), alb + "auth-type is not set", "oidc or cognito"},
		"unknown second class": {onALB(oidcHTTPS.with(classAnnotation, "traefik")), classAnnotation + ` is "traefik"`, "use a class of"},
		"one of two is off":    {annotated{ingress: both}, "listens on HTTP 80", alb + "listen-ports"},
	})
}

func TestChartAllowsAnnotationsThatEnforceLogin(t *testing.T) {
	withCertificate := oidc.with(alb+"certificate-arn", certificateARN)
	for name, values := range map[string]annotated{
		"HTTPS listener":       onALB(oidcHTTPS),
		"two HTTPS listeners":  onALB(oidc.with(alb+"listen-ports", `[{"HTTPS":443},{"HTTPS":8443}]`)),
		"certificate":          onALB(withCertificate),
		"needless redirect":    onALB(withCertificate.with(alb+"ssl-redirect", "443")),
		"redirect":             onALB(oidc.with(alb+"listen-ports", bothListeners).with(alb+"ssl-redirect", "443")),
		"cognito":              onALB(oidcHTTPS.with(alb+"auth-type", "cognito").with(alb+"auth-idp-cognito", `{"userPoolDomain": "sso"}`)),
		"deny":                 onALB(oidcHTTPS.with(alb+"auth-on-unauthenticated-request", "deny")),
		"ALB as default class": {ingress: oidcHTTPS},
		"login on the Service": {class: "alb", ingress: annotations{alb + "certificate-arn": certificateARN}, service: oidc},
		"class in annotation":  {ingress: oidcHTTPS.with(classAnnotation, "alb")},
		"same class twice":     onNginx(authURL.with(classAnnotation, "nginx")),
		"unused ALB login":     onNginx(authURL.with(alb+"auth-type", "none")),
		"nginx behind an ALB":  {class: "nginx-alb", ingress: authURL},
		"variable in the URL":  onNginx(annotations{nginx + "auth-url": "https://$host/oauth2/auth"}),
		"satisfy all":          onNginx(authURL.with(nginx+"satisfy", "all")),
		"no canary":            onNginx(authURL.with(nginx+"canary", "false")),
		"cookie option":        onNginx(authURL.with(nginx+"auth-always-set-cookie", "True")),
		"redirect option":      onNginx(authURL.with(nginx+"auth-request-redirect", "https://ops.example.com/ui/?a=b&c=d")),
		"cache":                onNginx(authURL.with(nginx+"auth-cache-key", "$host${cookie_sso}").with(nginx+"auth-cache-duration", "200 202 10m, 401 5m")),
		"other snippet":        onNginx(authURL.with(nginx+"configuration-snippet", "# satisfy any;\nif ($uri = /ping) { return 200; }")),
	} {
		t.Run(name, func(t *testing.T) {
			out, ok := values.install(t)
			require.True(t, ok, out)
			require.Contains(t, out, "kind: Ingress")
		})
	}
}

// The cluster's default class, or a class with a misleading name, may belong to a controller that ignores the annotation.
func TestChartWarnsWhichControllerItAssumed(t *testing.T) {
	const warning = "WARNING: the login works only if "
	out, ok := annotated{ingress: authURL}.install(t)
	require.True(t, ok, out)
	require.Contains(t, out, warning+"ingress-nginx serves")

	out, ok = onALB(oidcHTTPS).install(t)
	require.True(t, ok, out)
	require.Contains(t, out, warning+"aws-load-balancer-controller serves")

	out, ok = annotated{ingress: authURL, authenticates: true}.install(t)
	require.True(t, ok, out)
	require.NotContains(t, out, warning)
}
