package line

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestThePageQuotesThisExample(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/plugins/modules.md")
	if os.IsNotExist(err) {
		t.Skip("not in the repository of Trellis")
	}
	var sources strings.Builder
	for _, name := range []string{
		"module.go", "codec.go", "module_test.go", "caller_test.go", "cmd/broker/main.go", "line.conf",
		"../../cmd/commands/internal/newmodule/templates/module.go.txt",
	} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		sources.Write(text)
	}
	blocks := regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if len(blocks) == 0 {
		t.Fatalf("the page has no code: %v", err)
	}
	for _, block := range blocks {
		if block[1] != "sh" && !strings.Contains(sources.String(), block[2]) {
			t.Errorf("the example does not have this code of the page:\n%s", block[2])
		}
	}
}
