package config

import (
	"os"
	"time"
)

// Alerts configures notifications about error groups. Each alert is also logged.
type Alerts struct {
	// Webhook is the URL that alerts are posted to. Prefer webhook_file if the URL is a secret,
	// as with chat services. Empty disables the webhook.
	// Default: empty.
	Webhook Secret `mapstructure:"webhook"`
	// WebhookFile is a file containing the webhook URL.
	// Default: empty.
	WebhookFile string `mapstructure:"webhook_file"`
	// Secret is the HMAC-SHA256 key that signs webhook requests, so that the receiver can verify
	// the sender. Prefer secret_file. Empty means unsigned.
	// Default: empty.
	Secret Secret `mapstructure:"secret"`
	// SecretFile is a file containing the signing key.
	// Default: empty.
	SecretFile string `mapstructure:"secret_file"`
	// TemplateFile is a Go text/template file that replaces the default JSON request body.
	// Default: empty.
	TemplateFile string `mapstructure:"template_file"`
	// Rate is the number of incidents per minute at which a known error group alerts again. With
	// 0, only new and reopened groups alert.
	// Default: 0.
	Rate int `mapstructure:"rate" range:"0..1000000000"`
	// Repeat is the minimum time between rate alerts for one error group.
	// Default: 4h.
	Repeat time.Duration `mapstructure:"repeat" range:"1m..365d"`
}

func defaultAlerts() Alerts {
	return Alerts{Repeat: 4 * time.Hour}
}

func (a *Alerts) check(p *problems) {
	p.checkSecret("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile)
	p.checkURL("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile, "https://host/path", "https", "http")
	p.checkSecret("dead_letters.alerts.secret", a.Secret, a.SecretFile)
	if a.TemplateFile != "" {
		if _, err := os.Stat(a.TemplateFile); err != nil {
			p.add("dead_letters.alerts.template_file", a.TemplateFile, "want a readable file: "+err.Error())
		}
	}
}
