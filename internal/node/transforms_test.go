package node

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/sdk/transform"
)

const mapped = `{ name: m, driver: mapping, subjects: a, emit: b, config: { mappings: { a: b } }, on: `

// The program has all hooks.
func TestTransformHooks(t *testing.T) {
	for _, hook := range transform.HookNames() {
		if err := checkFeatures(options(t, "transforms: [ "+mapped+hook+" } ]")); err != nil {
			t.Errorf("%s: %v", hook, err)
		}
	}
}

// A program plans transforms with everything else, and says all that is wrong.
func TestTransformsArePlanned(t *testing.T) {
	registry, err := host.NewRegistry(host.Drivers{Transform: []transform.Driver{mapping.Driver{}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := CheckDrivers(options(t, "transforms: [ "+mapped+"publish } ]"), registry); err != nil {
		t.Error(err)
	}
	_, err = CheckDrivers(options(t, `auth: [ { driver: x } ], transforms: [ { name: n, driver: y, on: publish, subjects: a } ]`), registry)
	if err == nil || !strings.Contains(err.Error(), `unknown authenticator driver "x"`) || !strings.Contains(err.Error(), `unknown transform driver "y"`) {
		t.Errorf("error %v", err)
	}
}
