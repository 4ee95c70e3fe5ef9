package plugintest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMistakesAreReportedWithTheirLine(t *testing.T) {
	t.Parallel()
	const first = "{\"cases\": [\r\n{\"name\": \"a\"},\r\n"
	for text, want := range map[string]string{
		"":                                      ":1: unexpected end of the file",
		"[]":                                    ":1: expected an object, got array",
		"{\n\"setings\": {}}":                   `:2: unknown field "setings"`,
		"{}\n, \"cases\": []}":                  ":2: text after the closing brace",
		first:                                   ":2: unexpected end of the file",
		first + "]}":                            ":2: invalid character ','",
		first + "{\n\"droped\": true}]}":        `:4: unknown field "droped"`,
		first + "{\n\n\"becomes\": {}}]}":       ":5: becomes: expected an array, got object",
		first + `{"message": {"payload": 1}}]}`: ":3: message.payload: expected a string, got number",
		first + "{\"name\": \"nam\",\n\"nam\": 1}]}": `:4: unknown field "nam"`,
		"{\n\"now\": \"today\"}":                     `:2: now: parsing time "today"`,
		"{\n\"histories\": 1.5}":                     ":2: histories: expected an integer, got number",
	} {
		path := filepath.Join(t.TempDir(), "cases.json")
		err := os.WriteFile(path, []byte(text), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		suite, err := Read(path)
		if err == nil {
			err = suite.caseSources()[1].decode(new(transformCase))
		}
		if err == nil || !strings.HasPrefix(err.Error(), path+want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}
