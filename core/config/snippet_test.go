package config_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/internal/base/snippet"
)

func TestSuggestedSettingsAreReadAsTheyWereMeant(t *testing.T) {
	t.Parallel()
	pieces := []string{"a", "SYS", "$", "1", "kb", ".", ">", " ", `"`, `\`, "`", "\n", "é", "#", "on", "null", "'"}
	keys := []string{"main", "a.b", "my store", "1", "on", "é"}
	random := rand.New(rand.NewPCG(1, 0))
	for range 2000 {
		text, key := "", keys[random.IntN(len(keys))]
		for range random.IntN(4) {
			text += pieces[random.IntN(len(pieces))]
		}
		for _, file := range []string{"c.conf", "c.toml", "c.TOML"} {
			printed := snippet.For(file).Format(
				snippet.Block(key, snippet.Set("text", text), snippet.Set("number", -1)),
				snippet.Set("list", []string{"x", text}))
			pasted := ""
			for i, part := range strings.Split(printed, "`") {
				if i%2 == 1 {
					pasted += part + "\n"
				}
			}
			source := syntax.NewSource(func(string) ([]byte, error) { return []byte(pasted), nil })
			tree, err := config.ParseFrom(source, file, nil)
			if err != nil {
				t.Fatalf("%s: %v", printed, err)
			}
			block, list := tree.Fields[0].Value.Fields, tree.Fields[1].Value.List
			sameTexts := tree.Fields[0].Key == key && block[0].Value.Text == text && list[1].Text == text
			if !sameTexts || block[1].Value.Int != -1 {
				t.Fatalf("%s does not give %q the text %q", printed, key, text)
			}
		}
	}
}
