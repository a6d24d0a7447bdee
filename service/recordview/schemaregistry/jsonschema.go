package schemaregistry

import (
	"errors"
	"fmt"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// jsonBase is the address against which a schema without $id resolves references. It is never fetched.
const jsonBase = "registry://schemas/"

// jsonCodec handles values that have a JSON Schema. It validates only when encoding an edit, because a dead letter that violates
// its schema must still be readable.
type jsonCodec struct {
	text       string
	references []source
}

func (*jsonCodec) name() string { return "" }

func (*jsonCodec) decode(payload []byte) (document, error) {
	text, err := compact(payload)
	return document{json: text}, err
}

func (c *jsonCodec) encode(text []byte, tree any) ([]byte, error) {
	if err := c.validate(tree); err != nil {
		return nil, err
	}
	return compact(text)
}

// Load implements jsonschema.URLLoader. It finds only the schemas that the Schema Registry lists as references, so that a $ref
// can never read a file or fetch a URL.
func (c *jsonCodec) Load(url string) (any, error) {
	text := ""
	longest := 0
	for _, r := range c.references {
		// Match by suffix too, because the library has turned a relative name into a full URL, using the referring schema's $id.
		if name := strings.TrimLeft(r.name, "./"); len(name) > longest && (url == name || strings.HasSuffix(url, "/"+name)) {
			text = r.text
			longest = len(name)
		}
	}
	if longest == 0 {
		return nil, errors.New("it is not among the schema's references")
	}
	return parseJSON([]byte(text))
}

func (c *jsonCodec) validate(tree any) (err error) {
	doc, err := parseJSON([]byte(c.text))
	if err != nil {
		return fmt.Errorf("the schema is invalid: %w", err)
	}
	var steps stepLimit
	var patterns patternEngine
	compiler := jsonschema.NewCompiler()
	compiler.DefaultDraft(jsonschema.Draft7) // as in Confluent's serializers
	compiler.UseLoader(c)
	compiler.UseRegexpEngine(patterns.compile)
	compiler.AssertVocabs()
	compiler.RegisterVocabulary(&jsonschema.Vocabulary{
		URL:     jsonBase + "steps",
		Compile: func(*jsonschema.CompilerContext, map[string]any) (jsonschema.SchemaExt, error) { return &steps, nil },
	})
	if err := compiler.AddResource(jsonBase+"-", doc); err != nil {
		return fmt.Errorf("the schema is invalid: %w", err)
	}
	compiled, err := compiler.Compile(jsonBase + "-")
	if err != nil && patterns.invalid != "" {
		return fmt.Errorf("cannot read the schema's pattern %.100q", patterns.invalid)
	}
	if err != nil {
		return fmt.Errorf("the schema is invalid: %w", err)
	}
	defer func() {
		if steps > maxValues && recover() != nil {
			err = fmt.Errorf("validation takes more than %d steps", maxValues)
		}
	}()
	err = compiled.Validate(tree)
	if patterns.err != nil {
		return patterns.err
	}
	if e, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		return violation(e)
	}
	return err
}

// stepLimit counts the subschemas that a JSON Schema validation visits, and panics after maxValues of them. Nested oneOf or
// anyOf can take exponential time, and a panic is the only way to stop the validation library.
type stepLimit int

func (s *stepLimit) Validate(*jsonschema.ValidatorContext, any) {
	*s++
	if *s > maxValues {
		panic("too many steps")
	}
}

// violation converts a JSON Schema validation error to a message about its most deeply nested field. The message never quotes
// the field's value, which may be sensitive.
func violation(e *jsonschema.ValidationError) error {
	for len(e.Causes) > 0 {
		deepest := e.Causes[0]
		for _, cause := range e.Causes {
			if len(cause.InstanceLocation) > len(deepest.InstanceLocation) {
				deepest = cause
			}
		}
		e = deepest
	}
	path := strings.Join(e.InstanceLocation, ".")
	switch k := e.ErrorKind.(type) {
	case *kind.Required:
		return errorAt(child(path, k.Missing[0]), "the field is missing")
	case *kind.AdditionalProperties:
		return errorAt(child(path, k.Properties[0]), "the schema has no such field")
	case *kind.Type:
		return errorAt(path, "expected a value of type %s", strings.Join(k.Want, " or "))
	}
	rule := strings.Join(append([]string{e.SchemaURL}, e.ErrorKind.KeywordPath()...), "/")
	return errorAt(path, "the value violates the schema at %s", strings.TrimPrefix(strings.TrimPrefix(rule, jsonBase+"-"), jsonBase))
}
