package proptest

import (
	"cmp"
	"errors"
	"flag"
	"os"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/ballast"
)

// Rapid is configured only through flags. They are set before the command line is parsed, which can override them.
var errDefaults = errors.Join(
	flag.Set("rapid.seed", cmp.Or(os.Getenv("RAPID_SEED"), "1")),
	flag.Set("rapid.nofailfile", "true"),
)

// Check fails the test if rapid finds an input that falsifies the property.
func Check(t rapid.TB, property func(*rapid.T)) {
	t.Helper()
	if errDefaults != nil {
		t.Fatal(errDefaults)
	}
	ballast.Keep()
	rapid.Check(t, property)
}
