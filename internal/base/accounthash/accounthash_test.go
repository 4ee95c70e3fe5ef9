package accounthash

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestFunctionsAreReplacedOrRefused(t *testing.T) {
	t.Parallel()
	names := Names{Own: "A", Import: "B"}
	for entry, want := range map[string]string{
		"a.{{wildcard(1)}}.}":              "a.{{wildcard(1)}}.}",
		"a.{{account-hash()}}.>":           "a." + Of("A") + ".>",
		"a.{{ Account-Hash-Import( ) }} q": "a." + Of("B") + " q",
		"{{account-hash-leaf-remote()}}":   "",
		"{{account-hash(1)}}":              "",
		"{{account-hash-other()}}":         "",
	} {
		if got, err := names.Replace(entry); got != want || (err != nil) != (want == "") {
			t.Errorf("%q became %q, %v; want %q", entry, got, err, want)
		}
	}
}

func checkReplace(t *testing.T, entry string) {
	got, err := Names{Own: "A"}.Replace(entry)
	if err == nil && strings.Count(got, ".") != strings.Count(entry, ".") {
		t.Errorf("%q became %q", entry, got)
	}
	if _, refusal := (Names{}).Replace(entry); err == nil && (refusal == nil) != (got == entry) {
		t.Errorf("%q became %q, and without names: %v", entry, got, refusal)
	}
}

func TestOnlyFunctionsChange(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"{{", "}}", "account-hash", "{{account-hash()}}", "-import", "()", ".", " ", "a"}
	for range 2000 {
		var entry strings.Builder
		for range random.IntN(8) {
			entry.WriteString(parts[random.IntN(len(parts))])
		}
		checkReplace(t, entry.String())
	}
}

func FuzzReplace(f *testing.F) {
	f.Add("a.{{account-hash()}} q")
	f.Fuzz(checkReplace)
}
