package jsonvalidator

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/pattern"
	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jspattern"
	"github.com/trellismq/trellis/sdk/jsonindex"
)

// Limits on all documents of a schema. The library's compiler takes time quadratic in the number of subschemas.
const (
	maxValues       = 50_000
	maxSubschemas   = 10_000 // objects and booleans
	maxPatternBytes = 64 << 10
	maxPatternSize  = 10 * pattern.MaxSize
)

// Estimates of the memory of a compiled schema without its patterns, in bytes.
const (
	memoryPerByte      = 4
	memoryPerValue     = 128
	memoryPerSubschema = 1 << 10
	// memoryPerLocationByte is for the URL of a subschema, which the library keeps several times, and percent-encoded.
	memoryPerLocationByte = 12
)

const (
	// rootFolder is where the library takes the schema to be, wherever it is. Its depth leaves room for "../".
	rootFolder = "/.1/.2/.3/.4/.5/.6/.7/.8/"
	rootURL    = "file://" + rootFolder + ".schema"
)

// Compile compiles a JSON Schema. open returns the documents that it refers to, by their path relative to the schema
// or else by their URL. The memory comes from lease, which may be nil.
func Compile(
	text string, open func(name string) (string, error), assertFormats bool, lease *budget.Lease,
) (v *Validator, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("cannot be compiled: %v", r)
		}
	}()
	l := &loader{open: open, lease: lease, dialects: map[string]bool{}}
	root, err := l.parse(rootURL, text)
	if err != nil {
		return nil, err
	}
	l.base = idOf(root)
	patterns := &patternSet{compiled: map[string]*jspattern.Pattern{}, lease: lease}
	c := jsonschema.NewCompiler()
	c.UseLoader(l)
	c.UseRegexpEngine(patterns.compile)
	if assertFormats {
		c.AssertFormat()
	}
	if err := c.AddResource(rootURL, root); err != nil {
		return nil, err
	}
	schema, err := c.Compile(rootURL)
	if patterns.refusal != nil {
		return nil, patterns.refusal
	}
	if err != nil {
		return nil, l.explain(err)
	}
	patterns.compiled, patterns.lease = nil, nil
	g := &graph{nodes: map[*jsonschema.Schema]*node{}}
	return &Validator{root: g.node(schema), unevaluated: g.unevaluated}, nil
}

// loader gives the library the documents that a schema refers to.
type loader struct {
	open     func(name string) (string, error)
	base     *url.URL        // the $id of the root, or nil
	loaded   []string        // URLs
	dialects map[string]bool // the values of $schema in the loaded documents

	lease *budget.Lease

	values, subschemas int
}

func idOf(document any) *url.URL {
	members, _ := document.(map[string]any)
	for _, key := range []string{"$id", "id"} {
		id, _ := members[key].(string)
		if u, err := url.Parse(id); err == nil && u.Host != "" {
			return u
		}
	}
	return nil
}

// Load implements jsonschema.URLLoader.
func (l *loader) Load(address string) (any, error) {
	if l.dialects[address] {
		return nil, errDialect
	}
	text, err := l.open(l.name(address))
	if err != nil {
		return nil, err
	}
	return l.parse(address, text)
}

// name returns the path of a document relative to the root, if its URL is beside the root's file or $id.
func (l *loader) name(address string) string {
	u, err := url.Parse(address)
	var folder string
	switch {
	case err != nil:
		return address
	case u.Scheme == "file" && strings.HasPrefix(u.Path, "/.1/"):
		folder = rootFolder
	case u.Scheme == "file" && u.Host == "":
		return u.Path
	case l.base != nil && u.Scheme == l.base.Scheme && u.Host == l.base.Host:
		folder = path.Dir(path.Join("/", l.base.Path+"x"))
	default:
		return address
	}
	relative, err := filepath.Rel(folder, u.Path)
	if err != nil {
		return address
	}
	return filepath.ToSlash(relative)
}

// errDialect refuses a custom metaschema, with which the library would validate at an unbounded cost.
var errDialect = errors.New("$schema must name draft 4, 6, 7, 2019-09 or 2020-12")

// parse decodes a document and counts it towards the limits.
func (l *loader) parse(address, text string) (any, error) {
	root, err := new(jsonindex.Document).Parse([]byte(text))
	if err != nil {
		return nil, notJSON(text, err)
	}
	l.values += root.Count()
	if l.values > maxValues {
		return nil, fmt.Errorf("has more than %d values and member names", maxValues)
	}
	if _, err := survey(root); err != nil {
		return nil, err
	}
	l.inspect(root)
	if l.subschemas > maxSubschemas {
		return nil, fmt.Errorf("has more than %d subschemas", maxSubschemas)
	}
	err = l.lease.Take(int64(len(text))*memoryPerByte + memoryOf(root, int64(len(address))))
	if err != nil {
		return nil, err
	}
	l.loaded = append(l.loaded, address)
	for _, loaded := range l.loaded {
		if l.dialects[loaded] {
			return nil, errDialect
		}
	}
	return decode(root), nil
}

// notJSON adds the line and column to a syntax error.
func notJSON(text string, err error) error {
	var unexpected *jsonindex.SyntaxError
	if !errors.As(err, &unexpected) {
		return err
	}
	before := text[:unexpected.Offset]
	column := len(before) - strings.LastIndexByte(before, '\n')
	return fmt.Errorf("line %d, column %d: not JSON: %w", strings.Count(before, "\n")+1, column, err)
}

// inspect counts what may be a subschema, and notes the dialects.
func (l *loader) inspect(v jsonindex.Value) {
	switch v.Kind() {
	case jsonindex.True, jsonindex.False:
		l.subschemas++
	case jsonindex.Array:
		for element := range v.Elements() {
			l.inspect(element)
		}
	case jsonindex.Object:
		l.subschemas++
		for name, value := range v.Members() {
			if string(name.Text()) == "$schema" && value.Kind() == jsonindex.String {
				address, _, _ := strings.Cut(string(value.Text()), "#")
				l.dialects[address] = true
			}
			l.inspect(value)
		}
	}
}

// memoryOf bounds the memory of a value whose location, with the identifiers on its way, has the given length.
func memoryOf(v jsonindex.Value, location int64) int64 {
	total := int64(memoryPerValue)
	switch v.Kind() {
	case jsonindex.True, jsonindex.False:
		total += memoryPerSubschema + location*memoryPerLocationByte
	case jsonindex.Array:
		for element := range v.Elements() {
			total += memoryOf(element, location+int64(len("/10000")))
		}
	case jsonindex.Object:
		for name, value := range v.Members() {
			if key := string(name.Text()); (key == "$id" || key == "id") && value.Kind() == jsonindex.String {
				location += int64(len(value.Raw()))
			}
		}
		total += memoryPerSubschema + location*memoryPerLocationByte
		for name, value := range v.Members() {
			total += memoryOf(value, location+int64(len(name.Raw())))
		}
	}
	return total
}

// explain rewrites an error of the library's compiler as one line without the URLs that Compile made up.
func (l *loader) explain(err error) error {
	var unloaded *jsonschema.LoadURLError
	var invalid *jsonschema.SchemaValidationError
	var violation *jsonschema.ValidationError
	switch {
	case errors.As(err, &unloaded):
		return fmt.Errorf("cannot load %q: %w", l.name(unloaded.URL), unloaded.Err)
	case errors.As(err, &invalid) && errors.As(invalid.Err, &violation):
		address, _, _ := strings.Cut(invalid.URL, "#")
		if address == rootURL {
			return fmt.Errorf("not a valid JSON Schema: %s", describe(violation))
		}
		return fmt.Errorf("%s is not a valid JSON Schema: %s", l.name(address), describe(violation))
	}
	return errors.New(strings.NewReplacer(rootURL, "", "file://"+rootFolder, "", "\n", " ").Replace(err.Error()))
}

// patternSet compiles the patterns of one schema.
type patternSet struct {
	compiled    map[string]*jspattern.Pattern // nil once the schema is compiled
	bytes, size int
	lease       *budget.Lease
	refusal     error // by the budget; the library would not pass it on as it is
}

// compile is the library's engine. After the compilation, the library calls it only to check the format "regex".
func (s *patternSet) compile(source string) (jsonschema.Regexp, error) {
	if s.compiled == nil {
		return nil, jspattern.Check(source)
	}
	if p := s.compiled[source]; p != nil {
		return libraryPattern{p}, nil
	}
	s.bytes += len(source)
	if s.bytes > maxPatternBytes || s.size > maxPatternSize {
		return nil, errors.New("the patterns of the schema are too large together")
	}
	if s.refusal != nil {
		return nil, s.refusal
	}
	p, err := jspattern.Compile(source, s.lease)
	if budget.IsRefusal(err) {
		s.refusal = err
	}
	if err != nil {
		return nil, err
	}
	s.size += p.Size
	s.compiled[source] = p
	return libraryPattern{p}, nil
}

// libraryPattern is a pattern as the library calls it.
type libraryPattern struct{ *jspattern.Pattern }

// MatchString implements jsonschema.Regexp.
func (p libraryPattern) MatchString(text string) bool { return mustMatch(p.Pattern, []byte(text)) }
