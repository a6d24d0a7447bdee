package spec

import (
	"bytes"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
)

// maxProblem limits the texts of a RefusedChange, in bytes.
const maxProblem = 400

// MaxFileName limits File.Name, in bytes.
const MaxFileName = 255

// File marks a schedule as one of an applied file. The zero value is no mark.
type File struct {
	Name string `json:"name"`
	ID   uint32 `json:"id"` // tells files of the same name apart
}

var notePrefix = []byte(`{"schedule":`)

// note is what a record says about itself. It is stored as a delay-change header that is no audit.Entry: release 1.1.0 reads
// it there, and would copy any other header to the runs.
type note struct {
	Repair  *repair        `json:"repair,omitempty"`
	Refused *RefusedChange `json:"refused,omitempty"`
	// ProducersPause is set on an operator's edit of a schedule that its producer has paused, and may still resume.
	ProducersPause bool `json:"producers_pause,omitempty"`
	// File is dropped when release 1.1.0 writes the schedule again. No prune deletes it then.
	File File `json:"file,omitzero"`
	// Sum is the checksum of the record, so that a note which a producer has copied to another record says nothing.
	Sum uint32 `json:"sum"`
}

// repair marks a record that states a schedule as it was after an offset. Kafka has no conditional write, so readers check that no
// other change came in between.
type repair struct {
	TopicID string `json:"topic_id"` // a mirror has other offsets
	After   int64  `json:"after"`
}

// RefusedChange describes an invalid change of a schedule whose last valid version goes on.
type RefusedChange struct {
	At      int64  `json:"at"`
	Problem string `json:"problem"`
	// Cron and Zone are those of the change, unless they are masked or long.
	Cron string `json:"cron,omitempty"`
	Zone string `json:"zone,omitempty"`
}

type encodedNote struct {
	Note note `json:"schedule"`
}

func isNote(h delay.Header) bool {
	return string(h.Key) == delay.HeaderDelayChange && bytes.HasPrefix(h.Value, notePrefix)
}

// readNote returns the zero note if there is no valid one.
func readNote(rec *delay.Record) note {
	i := slices.IndexFunc(rec.Headers, isNote)
	if i < 0 {
		return note{}
	}
	var e encodedNote
	if json.Unmarshal(rec.Headers[i].Value, &e) != nil || e.Note.Sum != checksum(rec.Key, rec.Value, rec.Headers) {
		return note{}
	}
	if len(e.Note.File.Name) > MaxFileName {
		e.Note.File = File{}
	}
	if r := e.Note.Refused; r != nil {
		*r = RefusedChange{At: r.At, Problem: clip(r.Problem), Cron: clip(r.Cron), Zone: clip(r.Zone)}
	}
	return e.Note
}

// checksum covers all of a record but its delay-change headers.
func checksum(key, value []byte, headers []delay.Header) uint32 {
	var sum uint32
	add := func(b []byte) {
		sum = crc32.Update(sum, crc32.IEEETable, b)
		sum = crc32.Update(sum, crc32.IEEETable, []byte{0})
	}
	add(key)
	if value != nil {
		add(value)
	}
	for _, h := range headers {
		if string(h.Key) != delay.HeaderDelayChange {
			add(h.Key)
			add(h.Value)
		}
	}
	return sum
}

func withNote(out delay.Outgoing, n note) delay.Outgoing {
	n.Sum = checksum(out.Key, out.Value, out.Headers)
	text, _ := json.Marshal(encodedNote{n}) // Marshalling strings and numbers cannot fail.
	others := slices.DeleteFunc(slices.Clone(out.Headers), isNote)
	out.Headers = slices.Concat([]delay.Header{{Key: []byte(delay.HeaderDelayChange), Value: text}}, others)
	return out
}

// basis returns the offset of the change that the record at offset stands for.
func (n note) basis(topicID string, offset int64) int64 {
	if n.Repair == nil || n.Repair.TopicID != topicID {
		return offset
	}
	return min(n.Repair.After, offset)
}

// Restore returns rec as a record that undoes the one at the offset after, unless another change follows that one first.
func Restore(rec *delay.Record, topicID string, after int64) delay.Outgoing {
	n := readNote(rec)
	n.Repair = &repair{TopicID: topicID, After: after}
	return withNote(delay.Outgoing{Key: rec.Key, Value: rec.Value, Headers: rec.Headers}, n)
}

// KeepProducersPause returns an operator's paused record with a note that the pause is the producer's.
func KeepProducersPause(out delay.Outgoing) delay.Outgoing {
	n := readNote(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
	n.ProducersPause = true
	return withNote(out, n)
}

// WithFile returns an operator's record with a file's mark, which replaces any other note.
func WithFile(out delay.Outgoing, file File) delay.Outgoing {
	if file == (File{}) {
		return out
	}
	return withNote(out, note{File: file})
}

// FileOf returns the mark of a record.
func FileOf(rec *delay.Record) File { return readNote(rec).File }

// operatorChanges returns the audit trail of a record that the commands, the API or the console wrote, and nil for a producer's.
func operatorChanges(headers []delay.Header) []audit.Entry {
	changes := audit.Of(headers)
	if len(changes) == 0 || !slices.Contains([]string{"set", "pause", "resume"}, changes[len(changes)-1].Action) {
		return nil // A producer may have copied the headers of a triggered run.
	}
	return changes
}

// clip returns a copy of text with at most maxProblem bytes.
func clip(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxProblem)], ""))
}
