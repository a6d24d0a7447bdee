//go:build compat

package compat

import (
	"go/ast"
	"go/importer"
	"go/parser"
	gotoken "go/token"
	"go/types"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// modulePrefix and a directory make up a package's import path, in every module of the repository.
const modulePrefix = "delay-scheduler/"

// privateDir matches the directories that users cannot import, and our own tests and examples.
var privateDir = regexp.MustCompile(`(^test|^examples|(^|/)(internal|testdata|node_modules|[._][^/]+))(/|$)`)

// publicNames returns a source tree's public packages, and every name that their users can write, on any platform.
func publicNames(t *testing.T, root string, dependencies types.Importer) map[string]bool {
	t.Helper()
	tree := &sourceTree{root: root, dependencies: dependencies, files: gotoken.NewFileSet(), packages: map[string]*types.Package{}}
	found := nameCollector{names: map[string]bool{}, visited: map[*types.TypeName]bool{}}
	require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(dir string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		if privateDir.MatchString(dir) {
			return fs.SkipDir
		}
		pkg, err := tree.Import(modulePrefix + dir)
		if err == nil && pkg.Name() != "" {
			found.addPackage(dir, pkg)
		}
		return err
	}))
	return found.names
}

// compiledDependencies imports the packages that TestMain has compiled for the binary. If two trees share them, the
// update of a dependency adds no name.
func compiledDependencies(t *testing.T) types.Importer {
	t.Helper()
	list, err := output(current.dir, "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/scheduler")
	require.NoError(t, err)
	files := map[string]string{}
	for line := range strings.Lines(list) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(gotoken.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

// sourceTree reads the declarations of the repository's packages from source, so that no further module has to be built.
type sourceTree struct {
	root         string
	dependencies types.Importer
	files        *gotoken.FileSet
	packages     map[string]*types.Package
}

// Import implements types.Importer. The package has no name if its directory has nothing to import.
func (s *sourceTree) Import(path string) (*types.Package, error) {
	dir, ours := strings.CutPrefix(path, modulePrefix)
	if !ours {
		return s.dependencies.Import(path)
	}
	if pkg, ok := s.packages[path]; ok {
		return pkg, nil
	}
	files, err := s.parse(dir)
	if err != nil {
		return nil, err
	}
	// Errors are expected: the files of different platforms repeat declarations, and other modules' dependencies are missing.
	config := types.Config{Importer: s, IgnoreFuncBodies: true, Error: func(error) {}}
	pkg, _ := config.Check(path, s.files, files, nil)
	s.packages[path] = pkg
	return pkg, nil
}

func (s *sourceTree) parse(dir string) (files []*ast.File, err error) {
	paths, err := filepath.Glob(filepath.Join(s.root, dir, "*.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(s.files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if file.Name.Name != "main" {
			files = append(files, file)
		}
	}
	return files, nil
}

// nameCollector gathers names such as "retry", "retry.Policy" and "retry.Policy.Delay".
type nameCollector struct {
	names   map[string]bool
	visited map[*types.TypeName]bool
}

func (c nameCollector) addPackage(dir string, pkg *types.Package) {
	c.names[dir] = true
	for _, name := range pkg.Scope().Names() {
		c.add(dir, pkg.Scope().Lookup(name))
	}
}

// add records an object if it is exported, and what its type leads to.
func (c nameCollector) add(parent string, object types.Object) {
	if !object.Exported() {
		return
	}
	name := parent + "." + object.Name()
	c.names[name] = true
	c.follow(name, object.Type())
}

// follow records the members of every type that t consists of. Those of an anonymous type are recorded under name.
func (c nameCollector) follow(name string, t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		for argument := range t.TypeArgs().Types() {
			c.follow(name, argument)
		}
		c.addDeclared(t.Obj())
	case *types.Struct:
		for field := range t.Fields() {
			c.add(name, field)
			if field.Embedded() && !field.Exported() {
				c.addEmbedded(name, field)
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			c.add(name, method)
		}
	case *types.Signature:
		c.follow(name, t.Params())
		c.follow(name, t.Results())
	case *types.Tuple:
		for variable := range t.Variables() {
			c.follow(name, variable.Type())
		}
	case *types.Map:
		c.follow(name, t.Key())
		c.follow(name, t.Elem())
	case interface{ Elem() types.Type }:
		c.follow(name, t.Elem())
	}
}

// addEmbedded records an unexported embedded field if it promotes any name to the struct, and the names that it promotes.
func (c nameCollector) addEmbedded(parent string, field *types.Var) {
	c.follow(parent, field.Type())
	if hasExportedMember(field.Type(), map[types.Type]bool{}) {
		c.names[parent+"."+field.Name()] = true
	}
}

func hasExportedMember(t types.Type, seen map[types.Type]bool) bool {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if seen[t] {
		return false
	}
	seen[t] = true
	for _, receiver := range []types.Type{t, types.NewPointer(t)} {
		for method := range types.NewMethodSet(receiver).Methods() {
			if method.Obj().Exported() {
				return true
			}
		}
	}
	structure, ok := t.Underlying().(*types.Struct)
	return ok && slices.ContainsFunc(slices.Collect(structure.Fields()), func(field *types.Var) bool {
		return field.Exported() || field.Embedded() && hasExportedMember(field.Type(), seen)
	})
}

// addDeclared records the members of one of our types under its declared name, even if that is internal or unexported.
// So a member has one name, however many aliases, fields and results lead to it.
func (c nameCollector) addDeclared(declared *types.TypeName) {
	if declared.Pkg() == nil || c.visited[declared] {
		return
	}
	c.visited[declared] = true
	dir, ours := strings.CutPrefix(declared.Pkg().Path(), modulePrefix)
	if !ours {
		return
	}
	name := dir + "." + declared.Name()
	for method := range declared.Type().(*types.Named).Methods() {
		c.add(name, method)
	}
	c.follow(name, declared.Type().Underlying())
}

func TestAPINamesAreAllThatUsersCanWrite(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.CopyFS(root, fstest.MapFS{
		"p/p.go": {Data: []byte(`package p
			import ("iter"; "delay-scheduler/internal/x")
			const Const, private = 1, 2
			var Var map[string][]struct{ Anonymous int }
			func Func() iter.Seq[*x.Result] { return nil }
			type Alias = x.Aliased
			type Defined x.Base
			type Interface interface{ Method(); private() }
			type Struct struct{ Field int; private x.Hidden; *embedded; silent }
			func (*Struct) Method() {}
			type embedded struct{ Promoted int }
			type silent struct{ *silent }
			type unused struct{ Field int }`)},
		"p/p_windows.go": {Data: []byte("package p; func Windows() {}")},
		"p/p_test.go":    {Data: []byte("package p; func Helper() {}")},
		"internal/x/x.go": {Data: []byte(`package x
			type Aliased struct{ Next *Aliased }
			func (Aliased) Method() {}
			type Base struct{ Field int }
			func (Base) NotInherited() {}
			type Result struct{ Field int }
			type Hidden struct{ Field int }`)},
		"module/go.mod": {Data: []byte("module delay-scheduler/module")},
		"module/m.go":   {Data: []byte(`package module; import "example.com/absent"; func Func(absent.Type) {}`)},
		"cmd/main.go":   {Data: []byte("package main; func Func() {}")},
	}))
	require.ElementsMatch(t, []string{
		"p", "p.Const", "p.Var", "p.Var.Anonymous", "p.Func", "p.Windows", "p.Alias", "p.Defined", "p.Defined.Field",
		"p.Interface", "p.Interface.Method", "p.Struct", "p.Struct.Field", "p.Struct.Method", "p.Struct.embedded", "p.embedded.Promoted",
		"internal/x.Aliased.Next", "internal/x.Aliased.Method", "internal/x.Result.Field", "module", "module.Func",
	}, slices.Collect(maps.Keys(publicNames(t, root, compiledDependencies(t)))))
}
