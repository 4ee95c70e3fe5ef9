package architecture

import (
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/metakey"
)

func isMetadataKey(name string) bool {
	return slices.ContainsFunc(metakey.All(), func(k metakey.Key) bool { return k.Name == name })
}

func TestOnlyTheirOwnerSpellsMetadataKeys(t *testing.T) {
	t.Parallel()
	fileOfSameName := filepath.Join(root(t), "plugins", "streams", "store", "move_record.go")
	for _, p := range packages(t) {
		if within(p.path(), "test") || within(p.path(), "examples") { // they write what a user writes
			continue
		}
		for _, path := range p.files() {
			for node := range ast.Preorder(parse(t, path)) {
				literal, ok := node.(*ast.BasicLit)
				if !ok || literal.Kind != token.STRING || path == fileOfSameName {
					continue
				}
				if isMetadataKey(strings.Trim(literal.Value, "\"`")) {
					t.Errorf("%s spells %s; use the constant of internal/base/metakey", path, literal.Value)
				}
			}
		}
	}
}

// Scripts cannot import the constants.
func TestConsoleReadsOnlyDeclaredMetadataKeys(t *testing.T) {
	t.Parallel()
	quotedKey := regexp.MustCompile(`"(` + regexp.QuoteMeta(metakey.Prefix) + `\w+)"`)
	pages := os.DirFS(filepath.Join(root(t), "plugins", "console", "internal", "pages", "web"))
	found := 0
	err := fs.WalkDir(pages, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".js" {
			return err
		}
		script, err := fs.ReadFile(pages, path)
		for _, match := range quotedKey.FindAllStringSubmatch(string(script), -1) {
			found++
			if !isMetadataKey(match[1]) {
				t.Errorf("%s reads %s, which internal/base/metakey does not declare", path, match[1])
			}
		}
		return err
	})
	if err != nil || found == 0 {
		t.Fatalf("found %d keys: %v", found, err)
	}
}
