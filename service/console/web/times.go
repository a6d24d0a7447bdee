package web

import (
	"html/template"
	"time"

	"delay-scheduler/internal/base/wall"
)

// The browser formats a time again with its layout. A layout may have only the elements that static/zone.js knows.
const (
	timeLayout  = "2006-01-02 15:04:05 UTC"
	clockLayout = "15:04:05 UTC"
)

// Time formats an instant with its zone.
func Time(t time.Time) string { return t.UTC().Format(timeLayout) }

// timeAs shows a time in UTC, or in the browser's zone if the user has chosen that.
func timeAs(layout string, t time.Time) template.HTML {
	return timeElement(t, ` data-layout="`+layout+`"`, t.UTC().Format(layout))
}

func ago(t time.Time) template.HTML { return timeElement(t, "", Relative(wall.Until(t))) }

func timeElement(t time.Time, attributes, text string) template.HTML {
	if t.IsZero() {
		return "–"
	}
	return template.HTML(`<time datetime="` + t.UTC().Format("2006-01-02T15:04:05.000Z") + `" title="` + Time(t) + `"` + attributes + `>` + text + `</time>`)
}

// toWall converts a time on the machine's clock, such as that of a cached read, to the calendar time that pages show.
func toWall(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.Add(wall.Offset())
}
