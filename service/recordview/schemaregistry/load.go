package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"
)

// These limit the total text and the number of the schemas that one schema references. The text includes the schema's own.
const (
	maxSchemaText = 2 << 20
	maxReferences = 200
)

// source is the text of a referenced schema, under the name by which it is imported.
type source struct{ name, text string }

// load fetches a schema and its references, and compiles them.
func (c *Client) load(ctx context.Context, id schemaID) (*schema, error) {
	root, err := c.fetch(ctx, id)
	if err != nil {
		return nil, requestError(id.String(), err)
	}
	r := resolver{api: c.api, size: len(root.Schema), texts: map[version]string{}}
	if err := r.follow(ctx, root.References, nil); err != nil {
		return nil, fmt.Errorf("cannot read the references of %v: %w", id, err)
	}
	s := &schema{size: r.size}
	switch root.Type {
	case sr.TypeProtobuf:
		s.format = "protobuf"
		s.open, err = compileProtobuf(ctx, root.Schema, r.sources)
	case sr.TypeJSON:
		s.format = "json"
		s.open = only(&jsonCodec{root.Schema, r.sources})
	default:
		s.format = "avro"
		s.open, err = compileAvro(root.Schema, r.sources)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot compile %v: %w", id, err)
	}
	return s, nil
}

func (c *Client) fetch(ctx context.Context, id schemaID) (sr.Schema, error) {
	if id.guid == "" {
		return c.api.SchemaByID(ctx, id.number)
	}
	s, err := c.api.SchemaByGUID(ctx, id.guid)
	return s.Schema, err
}

type version struct {
	subject string
	number  int
}

// resolver collects the references of one schema.
type resolver struct {
	api     *sr.Client
	texts   map[version]string
	sources []source // in dependency order: each schema comes after the schemas that it references
	size    int
}

// follow fetches the schemas in refs, and recursively the schemas that they reference. within is the chain of schemas that led
// to refs, to detect cycles.
func (r *resolver) follow(ctx context.Context, refs []sr.SchemaReference, within []version) error {
	for _, ref := range refs {
		v := version{ref.Subject, ref.Version}
		what := fmt.Sprintf("version %d of subject %q", v.number, v.subject)
		if slices.Contains(within, v) {
			return errors.New(what + " references itself")
		}
		if len(r.texts) >= maxReferences || len(r.sources) >= maxReferences {
			return fmt.Errorf("there are more than %d", maxReferences)
		}
		if _, ok := r.texts[v]; !ok {
			// Old records may use a version that was soft-deleted since.
			s, err := r.api.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), v.subject, v.number)
			if err != nil {
				return requestError(what, err)
			}
			r.size += len(s.Schema.Schema)
			if r.size > maxSchemaText {
				return fmt.Errorf("they are larger than %d MiB", maxSchemaText>>20)
			}
			r.texts[v] = s.Schema.Schema
			if err := r.follow(ctx, s.References, append(within, v)); err != nil {
				return err
			}
		}
		if s := (source{ref.Name, r.texts[v]}); !slices.Contains(r.sources, s) {
			r.sources = append(r.sources, s)
		}
	}
	return nil
}
