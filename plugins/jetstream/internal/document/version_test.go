package document

import (
	"encoding/json"
	"math/rand/v2"
	"testing"
)

func checkVersioned(t *testing.T, description string, version uint64) {
	t.Helper()
	text, err := json.Marshal(map[string]string{"description": description})
	if err != nil {
		t.Fatal(err)
	}
	versioned := WithVersion(text, version)
	if plain, got := Version(text), Version(versioned); plain != 0 || got != version {
		t.Errorf("%q: versions %d and %d, want 0 and %d", versioned, plain, got, version)
	}
	var want, got struct{ Description string }
	if Decode(text, &want) != nil || Decode(versioned, &got) != nil || got != want {
		t.Errorf("%q decodes to %q, want %q", versioned, got, want)
	}
}

func TestVersionDoesNotChangeTheDocument(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		description := make([]byte, random.IntN(12))
		for i := range description {
			description[i] = "\n\r\"\\}19 x"[random.IntN(9)]
		}
		checkVersioned(t, string(description), random.Uint64()>>random.IntN(64))
	}
}

func FuzzVersion(f *testing.F) {
	f.Add("a\n7", uint64(3))
	f.Fuzz(func(t *testing.T, description string, version uint64) {
		Version([]byte(description)) // must not panic
		checkVersioned(t, description, version)
	})
}
