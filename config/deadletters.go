package config

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"delay-scheduler/credential"
	"delay-scheduler/delay"
)

// DeadLetters is the desk for records that died.
type DeadLetters struct {
	// Enabled makes "run" read dead letters and serve /v1/dead-letters beside its work.
	// "dlq run" does so in a process of its own, whatever this says.
	// Default: false.
	Enabled bool `mapstructure:"enabled"`
	// Topics are names, or patterns in which * stands for any number of characters and ?
	// for one. A topic may have been written by any framework (docs/dialects.md); sources
	// and internal topics are never among them.
	// Default: ["*-dlq"].
	Topics []string `mapstructure:"topics"`
	// Store is the URL of the PostgreSQL database that incidents are kept in, such as
	// postgres://user:password@db/incidents, which any number of processes may share. Rather
	// use store_file: the URL has a password. Empty means a SQLite file in data_dir, for the
	// processes of one machine.
	// Default: empty.
	Store Secret `mapstructure:"store"`
	// StoreFile is a file with that URL.
	// Default: empty.
	StoreFile string `mapstructure:"store_file"`
	// DataDir is the directory of dead-letters.db, made if it is not there. It has to be on a
	// disk of this machine: locks do not hold on a network's. An incident takes half a
	// kilobyte.
	// Default: data.
	DataDir string `mapstructure:"data_dir"`
	// Retention is how long an incident is kept after its record arrived. Less keeps the store
	// small; it should not be below the retention of the dead-letter topics, whose records
	// can be replayed only while there is an incident. The accounts of replays are kept.
	// Default: 30d.
	Retention time.Duration `mapstructure:"retention" range:"1m..36500d"`
	// ReplayLimit is how often a record may be replayed, by its header replay-count, before
	// that has to be forced. Less stops sooner what dies again and again.
	// Default: 3.
	ReplayLimit int `mapstructure:"replay_limit" range:"1..1000"`
	// Mask are names of headers and of fields of JSON payloads, or patterns, whose values
	// nobody is shown, such as [authorization, "*card*"]. What is replayed has them.
	// Default: none.
	Mask []string `mapstructure:"mask"`
	// Alerts tell somebody of new groups of dead letters, not of each record.
	Alerts Alerts `mapstructure:"alerts"`
}

// Alerts tell somebody of groups of dead letters. Each is also a line in the log.
type Alerts struct {
	// Webhook is the URL that alerts are posted to. Rather use webhook_file where the URL
	// itself is the secret, as with chats. Empty means none.
	// Default: empty.
	Webhook Secret `mapstructure:"webhook"`
	// WebhookFile is a file with that URL.
	// Default: empty.
	WebhookFile string `mapstructure:"webhook_file"`
	// Secret signs what is posted (HMAC-SHA256), so that the receiver can tell that it is
	// from us. Rather use secret_file. Empty means unsigned.
	// Default: empty.
	Secret Secret `mapstructure:"secret"`
	// SecretFile is a file with that secret.
	// Default: empty.
	SecretFile string `mapstructure:"secret_file"`
	// TemplateFile is a Go template (text/template) of what is posted, for a receiver that
	// wants other JSON than ours.
	// Default: empty.
	TemplateFile string `mapstructure:"template_file"`
	// Rate is how many incidents of one group within a minute alert again, although the
	// group is known. 0 means that only new and reopened groups alert.
	// Default: 0.
	Rate int `mapstructure:"rate" range:"0..1000000000"`
	// Repeat is for how long there is no more than one such alert of a group. Less reminds
	// sooner.
	// Default: 4h.
	Repeat time.Duration `mapstructure:"repeat" range:"1m..365d"`
}

func defaultDeadLetters() DeadLetters {
	return DeadLetters{
		Topics: []string{"*" + deadLetterSuffix}, DataDir: "data", Retention: 30 * day, ReplayLimit: 3,
		Alerts: Alerts{Repeat: 4 * time.Hour},
	}
}

// IsDeadLetter says whether the desk reads a topic: one that its patterns match and that
// is neither a source nor internal.
func (c *Config) IsDeadLetter(topic string) bool {
	if strings.HasPrefix(topic, internalPrefix) {
		return false
	}
	if _, source := c.SourceFor(topic); source {
		return false
	}
	return slices.ContainsFunc(c.DeadLetters.Topics, func(pattern string) bool { return delay.MatchGlob(pattern, topic) })
}

func (c *Config) checkDeadLetters(p *problems) {
	d := &c.DeadLetters
	c.checkDeadLetterTopics(p)
	p.checkSecret("dead_letters.store", d.Store, d.StoreFile)
	p.checkURL("dead_letters.store", d.Store, d.StoreFile, "postgres://user:password@host/database", "postgres", "postgresql")
	if d.DataDir == "" {
		p.add("dead_letters.data_dir", "", "want a directory, such as data")
	}
	a := &d.Alerts
	p.checkSecret("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile)
	p.checkURL("dead_letters.alerts.webhook", a.Webhook, a.WebhookFile, "https://host/path", "https", "http")
	p.checkSecret("dead_letters.alerts.secret", a.Secret, a.SecretFile)
	if a.TemplateFile != "" {
		if _, err := os.Stat(a.TemplateFile); err != nil {
			p.add("dead_letters.alerts.template_file", a.TemplateFile, "want a readable file: "+err.Error())
		}
	}
}

func (c *Config) checkDeadLetterTopics(p *problems) {
	const path = "dead_letters.topics"
	topics := c.DeadLetters.Topics
	if len(topics) == 0 {
		p.add(path, "[]", `want at least one name or pattern, such as ["*-dlq"]`)
	}
	p.checkGlobs(path, topics)
	for i, name := range topics {
		if strings.HasPrefix(name, internalPrefix) {
			p.add(indexed(path, i), name, "an internal topic (__*) has no dead letters")
		} else if _, source := c.SourceFor(name); source && delay.ValidTopic(name) {
			p.add(indexed(path, i), name, "want a topic that is not a source")
		}
	}
}

// checkURL checks a secret that is a URL, or a file that holds one. It never says what it is.
func (p *problems) checkURL(path string, secret Secret, file, example string, schemes ...string) {
	text := secret.Reveal()
	if file != "" {
		held, err := credential.OpenSecret(file, nil)
		if err != nil || secret != "" {
			return // checkSecret says so
		}
		path, text = path+"_file", held.Now()
	}
	if text == "" {
		return
	}
	if u, err := url.Parse(text); err != nil || !slices.Contains(schemes, u.Scheme) || u.Host == "" {
		p.add(path, "", "want a URL, such as "+example)
	}
}

// unread warns of dead-letter topics that the desk would be looked at for in vain.
func (c *Config) unread() (w []string) {
	if !c.DeadLetters.Enabled {
		return nil
	}
	for i := range c.Sources {
		if topic := c.Sources[i].DeadLetterTopic; topic != "" && !c.IsDeadLetter(topic) {
			w = append(w, fmt.Sprintf("dead_letters.topics does not match sources[%d].dead_letter_topic (%s): add it, or the DLQ service will not read that topic", i, topic))
		}
	}
	return w
}
