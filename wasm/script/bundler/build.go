//go:build !slim

package bundler

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

// maxErrors is how many of the bundler's errors are reported.
const maxErrors = 5

// Build returns the bundle of the script at path: it removes types, and includes the imported files and npm packages.
// A file that already is a bundle is returned as it is. A mistake in a source is reported with its file, line and
// column.
func Build(path string) ([]byte, error) { return bundleFile(path, new(Sources)) }

// BuildWithSources is [Build], and also returns the files that the bundle was made of.
func BuildWithSources(path string) ([]byte, *Sources, error) {
	sources := new(Sources)
	data, err := bundleFile(path, sources)
	return data, sources, err
}

func bundleFile(path string, sources *Sources) ([]byte, error) {
	source, err := readSource(path)
	if err != nil {
		return nil, err
	}
	if bundle.Is(source) {
		return source, nil
	}
	if !bundle.IsScript(path) {
		return nil, fmt.Errorf("%s: the name of a script ends with one of %s",
			path, strings.Join(bundle.Extensions, ", "))
	}
	entry, err := realPath(path)
	if err != nil {
		return nil, err
	}
	options := buildOptions(entry)
	options.Plugins = []api.Plugin{{Name: "read", Setup: sources.load}}
	result := api.Build(options)
	if len(result.Errors) > 0 {
		return nil, buildError(result.Errors)
	}
	if !exportsHandler(result.Metafile) {
		return nil, fmt.Errorf("%s has no default export; it needs: export default function (msg, ctx) { ... }",
			filepath.Base(path))
	}
	if len(result.OutputFiles) != 1 {
		return nil, fmt.Errorf("%s imports files that are not JavaScript, TypeScript or JSON", filepath.Base(path))
	}
	data := result.OutputFiles[0].Contents
	if len(data) > bundle.MaxSize {
		return nil, fmt.Errorf("%s is too large with its imports: %d bytes, the limit is %d MiB",
			filepath.Base(path), len(data), bundle.MaxSize>>20)
	}
	return data, nil
}

// realPath resolves links as the bundler does, so that the names of the sources are relative to the script's folder.
func realPath(path string) (string, error) {
	absolute, err := abspath.Of(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

func buildOptions(entry string) api.BuildOptions {
	return api.BuildOptions{
		EntryPoints:    []string{entry},
		AbsWorkingDir:  filepath.Dir(entry),
		Outfile:        "bundle.out.js", // nothing is written; its folder is the base of the names in the source map
		AllowOverwrite: true,
		Bundle:         true,
		Format:         api.FormatESModule,
		Platform:       api.PlatformBrowser, // chooses the variants of npm packages that do not need Node.js
		Target:         api.ES2023,
		Charset:        api.CharsetASCII, // the engine and the source map then count columns alike
		Banner:         map[string]string{"js": strings.TrimSuffix(bundle.FormatLine, "\n")},
		Define:         map[string]string{"process.env.NODE_ENV": `"production"`},
		LegalComments:  api.LegalCommentsEndOfFile,
		Sourcemap:      api.SourceMapInline,
		SourcesContent: api.SourcesContentExclude,
		Metafile:       true,
		LogLevel:       api.LogLevelSilent,
	}
}

func loaderOf(path string) api.Loader {
	switch strings.ToLower(filepath.Ext(path)) {
	case ".ts", ".mts", ".cts":
		return api.LoaderTS
	case ".json":
		return api.LoaderJSON
	}
	return api.LoaderJS
}

// readSource returns the text of a file in UTF-8, without a byte-order mark, and with LF line endings.
func readSource(path string) ([]byte, error) {
	file, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !file.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case file.Size() > bundle.MaxSize:
		return nil, fmt.Errorf("%s is too large: it has %d bytes, the limit is %d MiB",
			path, file.Size(), bundle.MaxSize>>20)
	}
	content, err := textfile.ReadRaw(path, textfile.MaxSize)
	if err != nil {
		return nil, err
	}
	text, err := textfile.DecodeWithNUL(content) // a string literal may have NUL
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), nil
}

// buildError joins the bundler's messages into one line.
func buildError(messages []api.Message) error {
	var texts []string
	for _, m := range messages[:min(len(messages), maxErrors)] {
		text := m.Text
		if at := m.Location; at != nil {
			text = fmt.Sprintf("%s: %s", bundle.Position{File: at.File, Line: at.Line, Column: at.Column + 1}, text)
		}
		if strings.HasPrefix(m.Text, "Could not resolve") && !strings.HasPrefix(m.Text, `Could not resolve ".`) {
			text += " (install npm packages beside the script; the modules of Node.js are not available)"
		}
		texts = append(texts, text)
	}
	if len(messages) > maxErrors {
		texts = append(texts, fmt.Sprintf("and %d more errors", len(messages)-maxErrors))
	}
	return errors.New(strings.Join(texts, "; "))
}

// exportsHandler reports whether the bundler's report lists a default export, or the export authorize.
func exportsHandler(metafile string) bool {
	var report struct {
		Outputs map[string]struct{ Exports []string }
	}
	_ = json.Unmarshal([]byte(metafile), &report) // the bundler writes valid JSON
	for _, output := range report.Outputs {
		if slices.Contains(output.Exports, "default") || slices.Contains(output.Exports, "authorize") {
			return true
		}
	}
	return false
}
