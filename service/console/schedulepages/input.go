package schedulepages

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/service/schedules/manage"
)

// input has the fields of a form by name, as the user typed them.
type input map[string]string

// readInput returns the named fields. With an error it still returns them all, so that the page can show them again.
func readInput(form url.Values, names []string) (in input, err error) {
	in = input{}
	for _, name := range names {
		in[name] = strings.ReplaceAll(form.Get(name), "\r\n", "\n") // A browser sends every line break as CRLF.
		if !utf8.ValidString(in[name]) || strings.ContainsAny(in[name], "\x00\r") {
			err = fmt.Errorf("the field %q has binary data, which a page cannot carry: use scheduler schedules apply", name)
		}
	}
	return in, err
}

func (in input) trimmed(name string) string { return strings.TrimSpace(in[name]) }

// inputOf fills the form for an existing schedule.
func inputOf(d *manage.Detail) input {
	f := d.Draft()
	var headers, padded []string
	for _, h := range f.RawHeaders {
		value := string(h.Value)
		line := string(h.Key) + "=" + value
		headers = append(headers, line)
		if value != strings.TrimSpace(value) {
			padded = append(padded, line)
		}
	}
	in := input{
		"existing": "1", "base": d.Version(), "topic": d.Schedule.Topic, "name": f.Name, "target": f.Target, "cron": f.Cron, "every": f.Every, "zone": f.Zone,
		"start": f.Start, "end": f.End, "missed": f.Missed, "jitter": f.Jitter, "value": f.Value, "headers": strings.Join(headers, "\n"),
		"padded_headers": strings.Join(padded, "\n"),
	}
	for name, keep := range map[string]bool{"value": f.KeepValue, "headers": f.KeepHeaders} {
		if keep {
			in["withheld_"+name] = "1"
			in["keep_"+name] = "1"
		}
	}
	return in
}

// scheduleRequest reads the form for one schedule.
func scheduleRequest(in input) (r manage.Request, err error) {
	for _, name := range []string{"value", "headers"} {
		if in["keep_"+name] != "" && in.trimmed(name) != "" {
			return r, fmt.Errorf(`"Keep the current %s" is selected, but its field is not empty: clear one of them`, name)
		}
		if in["withheld_"+name] != "" && strings.Contains(in[name], "***") {
			return r, fmt.Errorf("*** would overwrite the masked content: enter the real content, or keep the current %s", name)
		}
	}
	f := &manage.Form{
		Name: in["name"], Target: in.trimmed("target"), Cron: in.trimmed("cron"), Every: in.trimmed("every"), Zone: in.trimmed("zone"),
		Start: in["start"], End: in["end"], Missed: in.trimmed("missed"), Jitter: in.trimmed("jitter"),
		Value: in["value"], KeepValue: in["keep_value"] != "", KeepHeaders: in["keep_headers"] != "",
	}
	if in["paused"] != "" {
		f.Paused = new(true)
	}
	f.RawHeaders, err = readHeaders(in["headers"], in["padded_headers"])
	return manage.Request{Topic: in.trimmed("topic"), Forms: []*manage.Form{f}, Base: in["base"]}, err
}

// readHeaders removes the spaces around names and values. The lines of padded are stored with such spaces, and keep them.
func readHeaders(text, padded string) (headers []delay.Header, _ error) {
	stored := map[string]bool{}
	for line := range strings.SplitSeq(padded, "\n") {
		stored[line] = true
	}
	for i, line := range strings.Split(text, "\n") {
		if strings.TrimSpace(line) == "" {
			continue
		}
		name, value, found := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if !found || name == "" {
			return nil, fmt.Errorf("line %d of the headers: want NAME=VALUE", i+1)
		}
		if !stored[line] {
			value = strings.TrimSpace(value)
		}
		headers = append(headers, delay.Header{Key: []byte(name), Value: []byte(value)})
	}
	return headers, nil
}

// fileRequest reads the form for pasted YAML.
func fileRequest(in input) (manage.Request, error) {
	r := manage.Request{Topic: in.trimmed("topic"), File: cmp.Or(in.trimmed("file"), manage.Unnamed), Prune: in["prune"] != "", AllowEmpty: in["allow_empty"] != ""}
	file, err := manage.ReadFile(strings.NewReader(in["yaml"]))
	switch {
	case err != nil:
		return r, fmt.Errorf("read the YAML: %w", err)
	case r.Topic != "" && file.Topic != "" && r.Topic != file.Topic:
		return r, fmt.Errorf("the YAML is for the topic %.250q, not %.250q: remove one of them", file.Topic, r.Topic)
	case len(file.Schedules) == 0 && !r.AllowEmpty:
		return r, errors.New(`the YAML has no schedules: if that is intended, select "Allow YAML without schedules"`)
	}
	r.Topic = cmp.Or(r.Topic, file.Topic)
	r.Forms = file.Schedules
	return r, nil
}
