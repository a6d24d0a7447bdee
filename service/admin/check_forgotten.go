package admin

import (
	"context"

	"delay-scheduler/config"
	"delay-scheduler/service/cluster/forgotten"
	"delay-scheduler/service/cluster/preflight"
)

const idForgottenTopic = "forgotten_topic"

// forgottenNotes names the delay and retry topics that nobody reads. They are no warnings, because they may be another team's.
func forgottenNotes(ctx context.Context, c *config.Config) (notes []preflight.Finding) {
	for _, topic := range forgotten.Find(ctx, c) {
		notes = append(notes, newNote(idForgottenTopic, topic,
			"it has records with the scheduler's headers, but no source and no other group reads it: they are not sent",
			"if the topic is yours, add it to sources and its targets to targets.allow, before its retention ends"))
	}
	return notes
}
