// Package apitest checks handlers, routes and types against an OpenAPI file.
package apitest

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"github.com/stretchr/testify/require"

	"delay-scheduler/service/http/httpapi"
)

// Load parses and validates an OpenAPI file. It keeps only the paths below base, and the schemas that they use.
func Load(t *testing.T, file []byte, base string) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromData(file)
	require.NoError(t, err)
	require.NoError(t, doc.Validate(t.Context()))
	used := map[*openapi3.Schema]bool{}
	for path, item := range doc.Paths.Map() {
		if slices.Concat(item.Servers, doc.Servers)[0].URL != base {
			doc.Paths.Delete(path)
			continue
		}
		for _, op := range item.Operations() {
			if op.RequestBody != nil {
				markContent(used, op.RequestBody.Value.Content)
			}
			for _, response := range op.Responses.Map() {
				markContent(used, response.Value.Content)
			}
		}
	}
	maps.DeleteFunc(doc.Components.Schemas, func(_ string, s *openapi3.SchemaRef) bool { return !used[s.Value] })
	return doc
}

func markContent(used map[*openapi3.Schema]bool, content openapi3.Content) {
	for _, media := range content {
		mark(used, media.Schema)
	}
}

func mark(used map[*openapi3.Schema]bool, s *openapi3.SchemaRef) {
	if s == nil || used[s.Value] {
		return
	}
	used[s.Value] = true
	for _, part := range slices.Concat(slices.Collect(maps.Values(s.Value.Properties)), s.Value.OneOf, openapi3.SchemaRefs{s.Value.Items}) {
		mark(used, part)
	}
}

// Described wraps a handler and fails the test if a response, or a request that succeeded, violates the OpenAPI file.
func Described(t *testing.T, doc *openapi3.T, next http.Handler) http.Handler {
	t.Helper()
	router, err := gorillamux.NewRouter(doc)
	require.NoError(t, err)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(sent))
		rec := httptest.NewRecorder()
		next.ServeHTTP(rec, r)
		route, vars, err := router.FindRoute(r)
		switch {
		case r.Context().Err() != nil: // The client has disconnected, so there is no response to check.
		case err == nil:
			r.Body = io.NopCloser(bytes.NewReader(sent))
			if err := allowed(r, &openapi3filter.RequestValidationInput{Request: r, Route: route, PathParams: vars}, rec); err != nil {
				t.Errorf("%s %s gives %d, which openapi.yaml does not allow: %v", r.Method, r.URL, rec.Code, err)
			}
		case rec.Code < 300 && r.Method != http.MethodHead:
			t.Errorf("%s %s succeeds and is not in openapi.yaml: %v", r.Method, r.URL, err)
		}
		maps.Copy(w.Header(), rec.Header())
		w.WriteHeader(rec.Code)
		_, _ = w.Write(rec.Body.Bytes())
	})
}

func allowed(r *http.Request, in *openapi3filter.RequestValidationInput, rec *httptest.ResponseRecorder) error {
	in.Options = &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true, SkipSettingDefaults: true}
	if rec.Code < 300 {
		if err := openapi3filter.ValidateRequest(r.Context(), in); err != nil {
			return err
		}
	}
	out := &openapi3filter.ResponseValidationInput{RequestValidationInput: in, Status: rec.Code, Header: rec.Header(), Options: in.Options}
	return openapi3filter.ValidateResponse(r.Context(), out.SetBodyBytes(rec.Body.Bytes()))
}

// RequireRoutes checks that the OpenAPI file describes exactly these routes.
func RequireRoutes(t *testing.T, doc *openapi3.T, routes []httpapi.Route) {
	t.Helper()
	there := map[string]bool{}
	for _, r := range routes {
		there[r.Method+" "+r.Path] = true
		item := doc.Paths.Value(r.Path)
		require.NotNil(t, item, r.Path)
		op := item.GetOperation(r.Method)
		require.NotNil(t, op, "%s %s", r.Method, r.Path)
		require.Equal(t, r.Changes, op.Security != nil, "%s %s needs a token", r.Method, r.Path)
		require.NotNil(t, op.Responses.Status(cmp.Or(r.Status, http.StatusOK)), "%s %s", r.Method, r.Path)
	}
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			require.True(t, there[method+" "+path], "%s %s is described and does not exist", method, path)
		}
	}
}

// RequireSchemas checks that each object schema has the JSON fields of its type.
func RequireSchemas(t *testing.T, doc *openapi3.T, types map[string]any) {
	t.Helper()
	for name, s := range doc.Components.Schemas {
		if s.Value.Type.Is("object") {
			require.Contains(t, types, name, "described, and no type is known for it")
		}
	}
	for name, v := range types {
		s := doc.Components.Schemas[name]
		require.NotNil(t, s, name)
		fields, always := Fields(reflect.TypeOf(v))
		require.ElementsMatch(t, fields, slices.Collect(maps.Keys(s.Value.Properties)), name)
		require.ElementsMatch(t, always, s.Value.Required, "%s: what is always there", name)
	}
}

// Fields returns the JSON names of a type's fields, and those that are never omitted.
func Fields(of reflect.Type) (all, always []string) {
	for _, f := range reflect.VisibleFields(of) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous || !f.IsExported() || name == "-" {
			continue
		}
		all = append(all, name)
		if !strings.Contains(options, "omit") {
			always = append(always, name)
		}
	}
	return all, always
}

// RequireCodes checks that the OpenAPI file lists exactly the error codes in the arguments codes and
// others. The latter holds the codes of other APIs that the same file describes.
func RequireCodes(t *testing.T, doc *openapi3.T, codes httpapi.Codes, others ...any) {
	t.Helper()
	for _, c := range codes {
		if !slices.Contains(others, any(c.Name)) {
			others = append(others, c.Name)
		}
	}
	require.ElementsMatch(t, others, doc.Components.Schemas["Problem"].Value.Properties["code"].Value.Enum)
}
