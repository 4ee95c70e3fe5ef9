//go:build integration

package commands

import (
	"fmt"
	"os"
	"testing"
)

func TestOversizedFilesAreRefusedUnread(t *testing.T) {
	t.Parallel()
	huge := file(t, "huge.wasm", "")
	if err := os.Truncate(huge, 257<<20); err != nil { // sparse
		t.Fatal(err)
	}
	with := func(format string) string { return file(t, "a.conf", fmt.Sprintf(format, huge)) }
	including := file(t, "a.conf", "include huge")
	if err := os.Link(huge, including[:len(including)-len("a.conf")]+"huge"); err != nil {
		t.Fatal(err)
	}
	for limit, commands := range map[string][][]string{
		"256 MiB": {{"-t", "-c", huge}, {"-t", "-c", including}, {"config", "convert", huge}},
		"128 MiB": {
			{"-t", "-c", with("transforms: [ {name: a, wasm: %q, on: publish, subjects: a} ]")},
			{"plugin", "inspect", huge}, {"plugin", "verify", huge},
		},
		"16 MiB": {
			{"-t", "-c", with("tls { cert_file: %[1]q, key_file: %[1]q }")},
			{"-t", "-c", with("operator: %q")},
			{"-t", "-c", with("storage { a { driver: memory, seal { key_file: %q } } }")},
			{"nkey", "-inkey", huge, "-pubout"},
			{"pub", "-s", "nats://127.0.0.1:1", "--creds", huge, "a", "b"},
		},
	} {
		for _, args := range commands {
			run(t, args...).expect(t, fails, "file is too large", "the limit is "+limit)
		}
	}
}
