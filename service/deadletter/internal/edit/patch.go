package edit

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
)

// Patch is a validated edit: the exact value and headers to send. It can be applied without the mask or a schema. Patches are
// stored as JSON, so the JSON field names must not change.
type Patch struct {
	Value  *[]byte        `json:"value,omitempty"` // nil: unchanged
	Set    []delay.Header `json:"set,omitempty"`
	Remove []string       `json:"remove,omitempty"`
	// RestoredDigits is set if a precheck rounded numbers, and they got their original digits back.
	RestoredDigits bool `json:"-"`
}

// Apply changes a record, and marks it as edited by the replay with the given id.
func (p *Patch) Apply(out *delay.Outgoing, replay string) {
	if p.Value != nil {
		out.Value = *p.Value
	}
	headers := slices.DeleteFunc(slices.Clone(out.Headers), func(h delay.Header) bool { return slices.Contains(p.Remove, string(h.Key)) })
	mark := delay.Header{Key: []byte(delay.HeaderReplayEdited), Value: []byte(replay)}
	for _, h := range append(slices.Clip(p.Set), mark) {
		named := func(other delay.Header) bool { return string(other.Key) == string(h.Key) }
		at := slices.IndexFunc(headers, named)
		headers = slices.DeleteFunc(headers, named)
		if at < 0 {
			at = len(headers)
		}
		headers = slices.Insert(headers, at, h)
	}
	out.Headers = headers
}

// Seal encrypts a patch for the incident store, because a patch holds the real values of masked fields. The encryption key is
// derived from the dead letter rec, so only those who can read rec in Kafka can decrypt the patch.
func (p *Patch) Seal(rec *delay.Record) ([]byte, error) {
	plain, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	c, err := cipherFor(rec)
	if err != nil {
		return nil, err
	}
	return c.Seal(nil, nil, plain, nil), nil
}

var errOtherRecord = errors.New("the edit was made for another record at this position: edit the dead letter again")

// Open decrypts a patch that Patch.Seal has encrypted. It fails unless rec is the same dead letter that was passed to Seal.
func Open(sealed []byte, rec *delay.Record) (*Patch, error) {
	c, err := cipherFor(rec)
	if err != nil {
		return nil, err
	}
	plain, err := c.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, errOtherRecord
	}
	var p Patch
	if err := json.Unmarshal(plain, &p); err != nil {
		return nil, fmt.Errorf("read the stored edit: %w", err)
	}
	return &p, nil
}

func cipherFor(rec *delay.Record) (cipher.AEAD, error) {
	key := sha256.New()
	fmt.Fprintf(key, "edit %d %d %x %x", rec.Offset, rec.Timestamp, rec.Key, rec.Value)
	for _, h := range rec.Headers {
		fmt.Fprintf(key, " %x=%x", h.Key, h.Value)
	}
	block, err := aes.NewCipher(key.Sum(nil))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
