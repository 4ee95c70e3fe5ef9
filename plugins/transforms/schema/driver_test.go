//go:build !slim

package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

func accepts(payload string) transformtest.Case {
	return transformtest.Case{
		Name: fmt.Sprintf("%q", payload), Message: transform.Message{Subject: []byte("s"), Payload: []byte(payload)},
		Want: []transformtest.Want{{Verdict: transform.Unchanged}},
	}
}

func rejects(payload, reason string) transformtest.Case {
	c := accepts(payload)
	c.Want = []transformtest.Want{{Verdict: transform.Rejected, Reason: reason}}
	return c
}

func TestConformance(t *testing.T) {
	t.Parallel()
	transformtest.Run(t, transformtest.Suite{
		Driver:   Driver{},
		Settings: `{"schema": {"required": ["total"], "additionalProperties": {"minimum": 0}}}`,
		Invalid: map[string]string{
			"no schema":       `{}`,
			"both":            `{"schema": "{}", "file": "order.json"}`,
			"missing file":    `{"file": "no such file.json"}`,
			"not a schema":    `{"schema": {"type": "text"}}`,
			"not Protobuf":    `{"schema": "{}", "message": "Order"}`,
			"other's setting": `{"schema": "{}", "reject_unknown": true}`,
		},
		Cases: []transformtest.Case{
			accepts(`{"total": 1}`),
			rejects(`{"total": -1}`, "/total: minimum: got -1, want 0"),
			rejects(`{"total": 1, "a\r\nb": -1}`, "/a  b: minimum"),
			rejects(`{}`, "(root): required: missing property 'total'"),
			rejects(`{"total": 1`, "not JSON: unexpected end"),
		},
	})
}

func write(t *testing.T, files map[string]string) (dir string) {
	dir = t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// The files are saved with a BOM and CRLF, and are deleted before their inline form is used.
func TestFilesAndTheirInlineFormGiveTheSameVerdicts(t *testing.T) {
	t.Parallel()
	jsonCases := []transformtest.Case{accepts(`{"total": 1}`), rejects(`{"total": -1}`, "/total: minimum")}
	for name, test := range map[string]struct {
		file  string
		files map[string]string
		cases []transformtest.Case
	}{
		"relative references": {"shop/order.json", map[string]string{
			"shop/order.json":   "{\"properties\":\n{\"total\": {\"$ref\": \"../common/my%20a.json#/$defs/sum\"}}}",
			"common/my a.json":  `{"$defs": {"sum": {"$ref": "money.json"}}}`,
			"common/money.json": `{"minimum": 0, "items": {"$ref": "../shop/order.json"}}`,
		}, jsonCases},
		"references beside an $id": {"order.json", map[string]string{
			"order.json": `{"$id": "https://shop.example/v1/order", "properties": {"total": {"$ref": "money.json"}}}`,
			"money.json": `{"minimum": 0}`,
		}, jsonCases},
		"imports": {"shop/order.proto", map[string]string{
			"shop/order.proto": "syntax = \"proto3\"; // c\npackage shop;\nimport \"common/money.proto\";\n" +
				`import "google/protobuf/timestamp.proto";
				message Order { Money total = 1; google.protobuf.Timestamp at = 2; }`,
			"common/money.proto": `syntax = "proto3"; message Money { int64 cents = 1; }`,
		}, []transformtest.Case{
			accepts("\x0a\x02\x08\x05"), rejects("\x0a\x02\x0a\x00", "shop.Order.total.cents: type"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for file, text := range test.files {
				test.files[file] = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") + "\r\n"
			}
			dir := write(t, test.files)
			inlined, err := Driver{}.Inline(map[string]any{"File": test.file}, dir)
			if err != nil {
				t.Fatal(err)
			}
			for _, settings := range []map[string]any{{"file": filepath.Join(dir, test.file)}, inlined} {
				text, err := json.Marshal(settings)
				if err != nil {
					t.Fatal(err)
				}
				transformtest.Run(t, transformtest.Suite{Driver: Driver{}, Settings: string(text), Cases: test.cases})
				if err := os.RemoveAll(dir); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestReferencesReachNeitherTheNetworkNorFromInlineTheDisk(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s was fetched", r.URL)
	}))
	defer web.Close()
	dir := write(t, map[string]string{
		"ok.json": "{}", "ok.proto": "", "remote.json": fmt.Sprintf(`{"$ref": "%s/a.json"}`, web.URL),
	})
	local := filepath.ToSlash(dir)
	for want, sources := range map[string][]source{
		"never fetched from the network": {
			{path: filepath.Join(dir, "remote.json")}, {text: fmt.Sprintf(`{"$ref": "%s/a.json"}`, web.URL)},
		},
		"$schema must name draft": {{text: fmt.Sprintf(`{"$schema": "%s/a.json"}`, web.URL)}},
		"an inline schema can refer only to the setting files": {
			{text: `{"$ref": "doc.go"}`},
			{text: fmt.Sprintf(`{"$ref": "file:///%s/ok.json"}`, strings.TrimPrefix(local, "/"))},
			{text: fmt.Sprintf(`import "%s/ok.proto"; message M {}`, local), message: "M"},
		},
		"larger than 1 MiB": {{text: strings.Repeat(" ", maxBytes) + "{}"}},
	} {
		for _, s := range sources {
			if _, err := compile(&s); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%.80s: %v, want %q", s.path+s.text, err, want)
			}
		}
	}
}
