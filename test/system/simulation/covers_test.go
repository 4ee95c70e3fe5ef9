//go:build simulation

package simulation

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// mentions has the text by which a configuration uses a part of the product, for each class that it names.
var mentions = map[string]string{"module": `\b%s \{`, "hook": `\bon: %s\b`, "grant": `grants \{[^}]*\b%s:`}

func TestUsualSeedsHaveEachFeatureWithWhatItCovers(t *testing.T) {
	t.Parallel()
	for _, f := range features {
		c, seeds := new(configuration), 0
		for seed := range uint64(usualSeeds) {
			w := newWorld(seed)
			if !w.uses(f.name) {
				continue
			}
			seeds++
			if f.config != nil {
				f.config(w, c)
			}
		}
		if seeds == 0 {
			t.Errorf("none of the first %d seeds has the feature %q, so raise its share", usualSeeds, f.name)
		}
		text := c.fill(baseConfig)
		for _, part := range f.covers {
			class, name, _ := strings.Cut(part, " ")
			pattern, isConfigured := mentions[class]
			if isConfigured && !regexp.MustCompile(fmt.Sprintf(pattern, name)).MatchString(text) {
				t.Errorf("the feature %q claims to cover %s, but does not configure it", f.name, part)
			}
		}
	}
}
