{{/* Rejects an Ingress whose annotations do not make its controller log in every client. */}}
{{- define "delay-scheduler.requireLogin" -}}
{{- $controllers := include "delay-scheduler.ingressControllers" . | fromJsonArray -}}
{{- if not $controllers -}}
{{- include "delay-scheduler.noLogin" "ingress.annotations has no login that the chart knows: add one, such as nginx.ingress.kubernetes.io/auth-url" -}}
{{- end -}}
{{- if has "ingress-nginx" $controllers -}}
{{- include "delay-scheduler.requireNginxLogin" . -}}
{{- include "delay-scheduler.validateNginxLoginOptions" . -}}
{{- end -}}
{{- if has "aws-load-balancer-controller" $controllers -}}
{{- include "delay-scheduler.requireALBLogin" . -}}
{{- include "delay-scheduler.requireALBHTTPS" . -}}
{{- end -}}
{{- end }}

{{/* Fails with the given cause and fix. */}}
{{- define "delay-scheduler.noLogin" -}}
{{- fail (printf "access.operators or access.viewers is set, but the Ingress may need no login, so anybody could send X-Forwarded-User and X-Forwarded-Groups and get that role. %s. Or remove the roles or the Ingress. If the Ingress already logs users in and replaces both headers, set ingress.authenticates to true" .) -}}
{{- end }}

{{/* Returns the controllers that may serve the Ingress, as a JSON list. It rejects a class of an unknown controller. */}}
{{- define "delay-scheduler.ingressControllers" -}}
{{- $annotations := .Values.ingress.annotations | default dict -}}
{{- $controllers := list -}}
{{- /* Both count, because ingress-nginx prefers the field and the AWS controller prefers the annotation. */ -}}
{{- $classes := dict "ingress.className" (.Values.ingress.className | default "") "kubernetes.io/ingress.class" (get $annotations "kubernetes.io/ingress.class") -}}
{{- range $source, $class := $classes -}}
  {{- /* A class such as nginx-alb is nginx behind a load balancer. */ -}}
  {{- if contains "nginx" $class -}}
    {{- $controllers = append $controllers "ingress-nginx" -}}
  {{- else if contains "alb" $class -}}
    {{- $controllers = append $controllers "aws-load-balancer-controller" -}}
  {{- else if $class -}}
    {{- include "delay-scheduler.noLogin" (printf "%s is %q, whose login the chart cannot check: use a class of ingress-nginx or the AWS Load Balancer Controller, with nginx or alb in its name" $source $class) -}}
  {{- end -}}
{{- end -}}
{{- /* The cluster's default class is unknown, so the annotations stand for it. */ -}}
{{- if not $controllers -}}
  {{- if hasKey $annotations "nginx.ingress.kubernetes.io/auth-url" -}}
    {{- $controllers = append $controllers "ingress-nginx" -}}
  {{- end -}}
  {{- if hasKey $annotations "alb.ingress.kubernetes.io/auth-type" -}}
    {{- $controllers = append $controllers "aws-load-balancer-controller" -}}
  {{- end -}}
{{- end -}}
{{- $controllers | uniq | toJson -}}
{{- end }}

{{/* Rejects annotations with which ingress-nginx passes on a request that auth-url has not approved. */}}
{{- define "delay-scheduler.requireNginxLogin" -}}
{{- $annotations := .Values.ingress.annotations | default dict -}}

{{- $key := "nginx.ingress.kubernetes.io/auth-url" -}}
{{- $url := get $annotations $key -}}
{{- if not (contains "://" $url) -}}
  {{- $found := ternary (quote $url) "not set" (hasKey $annotations $key) -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %s: set it to the URL of your login service" $key $found) -}}
{{- end -}}

{{- $key = "nginx.ingress.kubernetes.io/satisfy" -}}
{{- $satisfy := get $annotations $key -}}
{{- if eq (trim $satisfy) "any" -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %q, so an allowed address needs no login: remove it" $key $satisfy) -}}
{{- end -}}

{{- $key = "nginx.ingress.kubernetes.io/canary" -}}
{{- $canary := get $annotations $key -}}
{{- if has $canary (list "1" "t" "T" "true" "True" "TRUE") -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %q, and ingress-nginx ignores the auth-url of a canary: remove it" $key $canary) -}}
{{- end -}}

{{- $key = "nginx.ingress.kubernetes.io/auth-cache-key" -}}
{{- $cacheKey := get $annotations $key -}}
{{- $hasCredentials := $cacheKey | replace "http_host" "" | regexMatch `\$\{?(cookie|http|arg|ssl_client)_` -}}
{{- if and (trim $cacheKey) (not $hasCredentials) -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %q, so other clients get a user's cached login: add the credentials, as in $http_cookie$http_authorization" $key $cacheKey) -}}
{{- end -}}

{{- /* A snippet can do anything. These are the usual ways to exempt some clients. */ -}}
{{- $exemption := `\b(satisfy\s+any|auth_request\s+off)\b` -}}
{{- range $name, $pattern := dict "configuration-snippet" $exemption "server-snippet" $exemption "auth-snippet" `\breturn\s+2\d\d\b` -}}
  {{- $key = print "nginx.ingress.kubernetes.io/" $name -}}
  {{- $directives := regexReplaceAll `(?m)(^|\s)#.*` (get $annotations $key) "" -}}
  {{- with regexFind $pattern $directives -}}
    {{- include "delay-scheduler.noLogin" (printf "%s has %q, which skips the login: remove it" $key .) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Rejects options that ingress-nginx finds invalid. For these three it drops the whole login and still serves the Ingress. */}}
{{- define "delay-scheduler.validateNginxLoginOptions" -}}
{{- $annotations := .Values.ingress.annotations | default dict -}}
{{- range list
  (dict "name" "auth-always-set-cookie" "valid" `^([01tTfF]|true|True|TRUE|false|False|FALSE)?$` "fix" "set it to true or false")
  (dict "name" "auth-cache-duration" "valid" `^[\w .~/:,-]*$` "fix" "list status codes and times, as in 200 202 10m, 401 5m")
  (dict "name" "auth-request-redirect" "valid" `^[\w .~/:,?&=-]*$` "fix" "use only letters, digits and -_.~/:,?&=")
-}}
  {{- $key := print "nginx.ingress.kubernetes.io/" .name -}}
  {{- $value := get $annotations $key -}}
  {{- if not (regexMatch .valid $value) -}}
    {{- include "delay-scheduler.noLogin" (printf "%s is %q, which is invalid, so ingress-nginx ignores auth-url: %s" $key $value .fix) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Rejects annotations with which an AWS load balancer's HTTPS listeners need no login. */}}
{{- define "delay-scheduler.requireALBLogin" -}}
{{- $onIngress := .Values.ingress.annotations | default dict -}}
{{- $onService := (.Values.service).annotations | default dict -}}
{{- /* The controller prefers the Service's login annotations to those of the Ingress. */ -}}
{{- $annotations := dict -}}
{{- $found := dict -}}
{{- range $key, $value := $onIngress -}}
  {{- $_ := set $annotations $key $value -}}
  {{- $_ = set $found $key (printf "%q in ingress.annotations" $value) -}}
{{- end -}}
{{- range $key, $value := $onService -}}
  {{- $_ := set $annotations $key $value -}}
  {{- $_ = set $found $key (printf "%q in service.annotations" $value) -}}
{{- end -}}

{{- $key := "alb.ingress.kubernetes.io/auth-type" -}}
{{- $type := get $annotations $key -}}
{{- if not (has $type (list "oidc" "cognito")) -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %s: set it to oidc or cognito" $key (get $found $key | default "not set")) -}}
{{- end -}}

{{- /* Without a provider the controller rejects the Ingress, and the load balancer keeps its earlier rules. */ -}}
{{- $provider := print "alb.ingress.kubernetes.io/auth-idp-" $type -}}
{{- if not (get $annotations $provider) -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %s, but has no identity provider: set %s" $key $type $provider) -}}
{{- end -}}

{{- $key = "alb.ingress.kubernetes.io/auth-on-unauthenticated-request" -}}
{{- if eq (get $annotations $key) "allow" -}}
  {{- include "delay-scheduler.noLogin" (printf "%s is %s: set it to authenticate or deny" $key (get $found $key)) -}}
{{- end -}}
{{- end }}

{{/*
Rejects an HTTP listener that does not redirect, because an AWS load balancer logs users in only on HTTPS.
It also rejects invalid listeners, for which the controller leaves the earlier ones in place.
*/}}
{{- define "delay-scheduler.requireALBHTTPS" -}}
{{- $annotations := .Values.ingress.annotations | default dict -}}
{{- $portsKey := "alb.ingress.kubernetes.io/listen-ports" -}}
{{- $redirectKey := "alb.ingress.kubernetes.io/ssl-redirect" -}}
{{- $fix := printf `set %s to '[{"HTTPS": 443}]'` $portsKey -}}

{{- /* The controller's default listener depends on certificate-arn, and not on the Ingress's tls section. */ -}}
{{- $text := `[{"HTTP": 80}]` -}}
{{- if hasKey $annotations $portsKey -}}
  {{- $text = get $annotations $portsKey -}}
{{- else if get $annotations "alb.ingress.kubernetes.io/certificate-arn" | regexMatch `[^,\s]` -}}
  {{- $text = `[{"HTTPS": 443}]` -}}
{{- end -}}

{{- $invalid := printf "%s is %q, which is no JSON list of HTTP and HTTPS ports: %s" $portsKey $text $fix -}}
{{- $ports := dict "HTTP" list "HTTPS" list -}}
{{- range fromJsonArray $text -}}
  {{- /* fromJsonArray returns its error as a text in the list. */ -}}
  {{- if not (kindIs "map" .) -}}
    {{- include "delay-scheduler.noLogin" $invalid -}}
  {{- end -}}
  {{- range $protocol, $port := . -}}
    {{- if not (and (hasKey $ports $protocol) (toJson $port | regexMatch `^\d+$`)) -}}
      {{- include "delay-scheduler.noLogin" $invalid -}}
    {{- end -}}
    {{- $_ := set $ports $protocol (append (get $ports $protocol) (toJson $port)) -}}
  {{- end -}}
{{- end -}}
{{- if not (or $ports.HTTP $ports.HTTPS) -}}
  {{- include "delay-scheduler.noLogin" $invalid -}}
{{- end -}}

{{- if hasKey $annotations $redirectKey -}}
  {{- $redirect := get $annotations $redirectKey -}}
  {{- if not (has $redirect $ports.HTTPS) -}}
    {{- include "delay-scheduler.noLogin" (printf "%s is %q, but the listeners are %s: set it to an HTTPS port that %s lists" $redirectKey $redirect $text $portsKey) -}}
  {{- end -}}
{{- else if $ports.HTTP -}}
  {{- include "delay-scheduler.noLogin" (printf "The load balancer listens on HTTP %s, where alb.ingress.kubernetes.io/auth-type has no effect: %s, or list an HTTPS port there too and set %s to that port" (first $ports.HTTP) $fix $redirectKey) -}}
{{- end -}}
{{- end }}
