package schemas

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// publishedSchemas returns the paths of the schemas that come with jsm.go, and what the library makes of each.
func publishedSchemas(t *testing.T) map[string]*jsonschema.Schema {
	dir, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/nats-io/jsm.go").Output()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]*jsonschema.Schema{}
	root := filepath.Join(strings.TrimSpace(string(dir)), "schemas")
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".json" && filepath.Base(path) != "errors.json" {
			found[path], err = jsonschema.NewCompiler().Compile(path)
		}
		return err
	})
	if err != nil || len(found) < 50 {
		t.Fatalf("%d schemas, %v", len(found), err)
	}
	return found
}

var anyValues = []any{
	nil, true, -1, 0, 1, 1.5, 70000, json.Number("18446744073709551615"), json.Number("18446744073709551616"),
	"", "a", "a.b *", "2030-01-02T03:04:05Z", []any{}, map[string]any{},
}

// instance makes a value that follows a schema, with occasional deviations.
func instance(r *rand.Rand, s *jsonschema.Schema, depth int) any {
	if s == nil || depth > 8 || r.IntN(40) == 0 {
		return anyValues[r.IntN(len(anyValues))]
	}
	parts := slices.Clone(s.AllOf)
	if alternatives := slices.Concat(s.OneOf, s.AnyOf); len(alternatives) > 0 {
		parts = append(parts, alternatives[r.IntN(len(alternatives))])
	}
	if s.Ref != nil {
		parts = append(parts, s.Ref)
	}
	is := func(name string) bool { return s.Types != nil && slices.Contains(s.Types.ToStrings(), name) }
	switch {
	case s.Const != nil:
		return *s.Const
	case s.Enum != nil:
		return s.Enum.Values[r.IntN(len(s.Enum.Values))]
	case is("string") && s.Format != nil:
		return "2030-01-02T03:04:05Z"
	case is("string"):
		return "a"
	case is("integer") || is("number"):
		return 1
	case is("boolean"):
		return false
	case is("array"):
		items, _ := s.Items.(*jsonschema.Schema)
		return []any{instance(r, items, depth+1)}
	}
	object := map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		if slices.Contains(s.Required, name) && r.IntN(40) > 0 || r.IntN(4) == 0 {
			object[name] = instance(r, s.Properties[name], depth+1)
		}
	}
	for _, part := range parts {
		value := instance(r, part, depth+1)
		members, isObject := value.(map[string]any)
		if !isObject {
			return value
		}
		maps.Copy(object, members)
	}
	return object
}

func TestSchemaDriverGivesTheLibrarysVerdicts(t *testing.T) {
	t.Parallel()
	schemas := publishedSchemas(t)
	paths := slices.Sorted(maps.Keys(schemas))
	config := "transforms: [\n"
	for i, path := range paths {
		config += fmt.Sprintf(
			`{ name: t%d, driver: schema, on: publish, subjects: "s.%[1]d", config: { file: %q } }`+"\n", i, path)
	}
	nc := natsgo.Connect(t, server.Start(t, server.Options{Config: config + "]"}).URL(""))
	r := rand.New(rand.NewPCG(1, 2))
	verdicts := map[bool]int{}
	for i, path := range paths {
		subject := fmt.Sprint("s.", i)
		inbox := natsgo.Subscribe(t, nc, subject)
		for range 40 {
			payload, err := json.Marshal(instance(r, schemas[path], 0))
			if err != nil {
				t.Fatal(err)
			}
			document, err := jsonschema.UnmarshalJSON(bytes.NewReader(payload))
			if err != nil {
				t.Fatal(err)
			}
			want := schemas[path].Validate(document)
			verdicts[want == nil]++
			// Either the message arrives on the subject, or the status of its rejection.
			if err := nc.PublishRequest(subject, subject, payload); err != nil {
				t.Fatal(err)
			}
			m, err := inbox.NextMsg(natsgo.Patience)
			if err != nil {
				t.Fatal(err)
			}
			if rejected := m.Header.Get("Status") == "403"; rejected != (want != nil) {
				t.Errorf("%s on %s: the broker says %v, the library %v", filepath.Base(path), payload, m.Header, want)
			}
		}
	}
	t.Logf("%d schemas, %d valid and %d invalid payloads", len(paths), verdicts[true], verdicts[false])
	if min(verdicts[true], verdicts[false]) < 5*len(paths) {
		t.Errorf("too few payloads of one verdict: %v", verdicts)
	}
}
