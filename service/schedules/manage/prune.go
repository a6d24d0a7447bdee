package manage

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cron/spec"
)

// Unnamed is the Request.File of standard input, and of a request that names no file.
const Unnamed = "-"

// namedLeft is how many schedules a line of Plan.Left names.
const namedLeft = 10

func (r *Request) checkFile() error {
	if len(r.File) > spec.MaxFileName {
		return invalidf("the file's name has %d bytes, must have at most %d", len(r.File), spec.MaxFileName)
	}
	if err := audit.CheckText(r.File); err != nil {
		return invalidf("the file's name %w", err)
	}
	return nil
}

// fileOf returns the mark of a version that is in force.
func (t *topic) fileOf(v *version) spec.File { return t.partitions[v.partition].ledger.File(v.Name) }

// identifyFile returns the mark that the request's file has written so far, and the one that it writes now.
//
// Two teams' files may have one name, and one file is applied from many directories. So a file continues the mark with its name
// that its schedules have. If they have none or several, or its own place has another, it takes the mark of its place.
// A name that is given without a place always writes its own mark, which it finds again even without a common schedule.
func (p *Plan) identifyFile(wanted map[string]bool) (earlier, next spec.File) {
	r := &p.request
	own := spec.File{Name: r.File, ID: crc32.ChecksumIEEE([]byte(r.Place))}
	if r.File == Unnamed {
		own.ID = rand.Uint32()
	}
	candidates := map[spec.File]bool{}
	for _, part := range p.topic.partitions {
		for name, v := range part.versions {
			if file := p.topic.fileOf(v); file == own || file.Name == r.File && wanted[name] {
				candidates[file] = true
			}
		}
	}
	if len(candidates) != 1 {
		return own, own
	}
	earlier = slices.Collect(maps.Keys(candidates))[0]
	if r.Place == "" && r.File != Unnamed {
		return earlier, own
	}
	return earlier, earlier
}

// fileAfter returns the mark that a schedule has after the request. Without a name or a prune, a request only edits those that exist.
func (p *Plan) fileAfter(old *version) spec.File {
	r := &p.request
	if r.File == "" || r.File == Unnamed && !r.Prune && old.record != nil {
		return p.topic.fileOf(old)
	}
	return p.file
}

// planPrune deletes the schedules with the given mark that have left the file, and says which others stay.
func (s *Service) planPrune(p *Plan, file spec.File, wanted map[string]bool) {
	left := map[string][]*version{}
	for _, name := range p.topic.names() {
		if wanted[name] {
			continue
		}
		found := p.topic.find(name)
		if i := slices.IndexFunc(found, func(v *version) bool { return p.topic.fileOf(v) != file }); i >= 0 {
			writer := s.writerOf(p, found[i])
			left[writer] = append(left[writer], found[i])
		} else {
			s.planDelete(p, found)
		}
	}
	writers := slices.Sorted(maps.Keys(left))
	for _, writer := range writers[:min(len(writers), maxProblems)] {
		var names []string
		for _, v := range left[writer][:min(len(left[writer]), namedLeft)] {
			names = append(names, fmt.Sprintf("%.100s", s.printed(v)))
		}
		if len(left[writer]) > namedLeft {
			names = append(names, "...")
		}
		p.Left = append(p.Left, fmt.Sprintf("%s from %s: %s", human.Plural(len(left[writer]), "schedule"), writer, strings.Join(names, ", ")))
	}
	if n := len(writers) - maxProblems; n > 0 {
		p.Left = append(p.Left, "the schedules from "+human.Plural(n, "more file"))
	}
}

func (s *Service) writerOf(p *Plan, v *version) string {
	switch file := p.topic.fileOf(v); {
	case file.Name == Unnamed:
		return "an apply without a file's name"
	case file.Name == p.file.Name:
		return "what may be another file named " + s.fileName(file)
	case file.Name != "":
		return "the file " + s.fileName(file)
	case len(audit.Of(v.record.Headers)) > 0:
		return "an operator, or an apply that marked nothing"
	}
	return "applications"
}

// fileName is masked like an operator's reason.
func (s *Service) fileName(f spec.File) string {
	return s.maskedChanges([]audit.Entry{{Reason: f.Name}})[0].Reason
}
