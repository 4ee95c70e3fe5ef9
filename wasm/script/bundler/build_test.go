//go:build !slim

package bundler

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

// build writes files into a new folder and bundles main.ts.
func build(t testing.TB, files map[string]string) ([]byte, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	return Build(filepath.Join(dir, "main.ts"))
}

func mustBuild(t testing.TB, files map[string]string) []byte {
	t.Helper()
	data, err := build(t, files)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// sourceOf returns the source position of the first occurrence of text in a bundle.
func sourceOf(data []byte, text string) string {
	b, err := bundle.Parse(data)
	if err != nil {
		return err.Error()
	}
	before, _, _ := bytes.Cut(b.Code, []byte(text))
	position, _ := b.Source(bytes.Count(before, []byte("\n"))+1, len(before)-bytes.LastIndexByte(before, '\n'))
	return position.String()
}

var project = map[string]string{
	"main.ts": "#!/usr/bin/env node\nimport { twice } from './lib/twice';\nimport half from 'half';\n" +
		"import limits from './limits.json';\ninterface Order { total: number }\n" +
		"export default (o: Order) => `é\n` + twice(half(o.total)) + limits.most;\n",
	"lib/twice.ts":               "type N = number;\n\nexport function twice(n: N): N {\n    return n * 2;\n}\n",
	"limits.json":                "{\n  \"most\": 7\n}\n",
	"node_modules/half/index.js": "module.exports = (n) => n / 2;\n",
}

func TestPositionsMapToTheSourceFiles(t *testing.T) {
	t.Parallel()
	data := mustBuild(t, project)
	for text, want := range map[string]string{
		"return n * 2": "lib/twice.ts:4:5", "n / 2": "node_modules/half/index.js:1:25", "o.total": "main.ts:7:16",
	} {
		if got := sourceOf(data, text); got != want {
			t.Errorf("%s is at %s, want %s", text, got, want)
		}
	}
}

func TestBOMAndCRLFGiveTheSameBundle(t *testing.T) {
	t.Parallel()
	saved := make(map[string]string)
	for name, text := range project {
		saved[name] = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	}
	if got, want := mustBuild(t, saved), mustBuild(t, project); !bytes.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestABundleIsNotBundledAgain(t *testing.T) {
	t.Parallel()
	data := mustBuild(t, project)
	if got := mustBuild(t, map[string]string{"main.ts": string(data)}); !bytes.Equal(got, data) {
		t.Errorf("got\n%s\nwant\n%s", got, data)
	}
}

func TestMistakesAreReportedWithTheirPosition(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"export default function () {\n  return 1 +;\n}": `main.ts:2:13: Unexpected ";"`,
		"import './other';\nexport default () => {}":     `other.ts:2:7: The constant "a" must be initialized`,
		"\nimport 'node:fs';\nexport default () => {}":   `main.ts:2:8: Could not resolve "node:fs" (install npm`,
		"export function transform() {}":                 "main.ts has no default export",
		"":                                               "main.ts has no default export",
		strings.Repeat(" ", bundle.MaxSize+1):            "main.ts is too large",
	} {
		_, err := build(t, map[string]string{"main.ts": source, "other.ts": "\nconst a;"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want %s", source, err, want)
		}
	}
}

func TestEveryStatementMapsToItsLine(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(r *rapid.T) {
		source := "export default function (call: any) {\n"
		want := make(map[string]string)
		for n, gap := range rapid.SliceOfN(rapid.IntRange(0, 2000), 1, 10).Draw(r, "gaps") {
			source += strings.Repeat("\n", gap)
			statement := fmt.Sprintf("call(%d);", n)
			line := strings.Count(source, "\n") + 1
			want[statement] = bundle.Position{File: "main.ts", Line: line, Column: gap%70 + 1}.String()
			source += strings.Repeat(" ", gap%70) + statement + "\n"
		}
		data := mustBuild(t, map[string]string{"main.ts": source + "}"})
		for statement, position := range want {
			if got := sourceOf(data, statement); got != position {
				r.Fatalf("%s is at %s, want %s", statement, got, position)
			}
		}
	})
}
