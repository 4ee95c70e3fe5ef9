//go:build integration

package interop

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
)

const encodeNames = `
import json, runpy, sys
kit = runpy.run_path("../../../sdk/python/trellis_plugin/names.py")
encoders = [kit["subject_token"], kit["topic_level"], kit["key_token"]]
json.dump([[encode(name) for encode in encoders] for name in json.load(sys.stdin.buffer)], sys.stdout)
`

func TestPythonKitEncodesNamesAsGoDoes(t *testing.T) {
	t.Parallel()
	if os.Getenv(enable) == "" {
		t.Skipf("set %s=1 to run the kit for Python", enable)
	}
	parts := []string{
		"", "a", ":", "/", "%2F", "+", "#", ".", " ", "*", ">", "_", "@", "=", "~", "é",
		"\u00a0", "\u0085", "\u200b", "\u2028", "\n", "\x1f",
	}
	var names []string
	for _, first := range parts {
		for _, second := range parts {
			for _, third := range parts {
				names = append(names, first+second+third)
			}
		}
	}
	input, err := json.Marshal(names)
	if err != nil {
		t.Fatal(err)
	}
	python := exec.CommandContext(t.Context(), "python3", "-c", encodeNames)
	python.Stdin = bytes.NewReader(input)
	python.Stderr = t.Output()
	output, err := python.Output()
	if err != nil {
		t.Fatal(err)
	}
	var tokens [][3]string
	if err := json.Unmarshal(output, &tokens); err != nil {
		t.Fatal(err)
	}
	for i, name := range names {
		if want := [3]string{auth.SubjectToken(name), auth.TopicLevel(name), auth.KeyToken(name)}; tokens[i] != want {
			t.Fatalf("%q gives %q, want %q", name, tokens[i], want)
		}
	}
}
