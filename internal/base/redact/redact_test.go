package redact

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestURLKeepsWhatIsNoSecret(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"nats://hub:7422":          "nats://hub:7422",
		"nats://joe:pw@hub:7422":   "nats://joe:xxxxx@hub:7422",
		"nats://token@hub":         "nats://xxxxx@hub",
		"nats://token:@hub":        "nats://xxxxx@hub",
		"joe:pw@hub:7422":          "xxxxx@hub:7422",
		"wss://hub/leaf?key=value": "wss://hub/leaf?xxxxx",
		"wss://hub/?key=a@b":       "wss://xxxxx",
	} {
		if got := URL(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// checkHidden puts a secret that has noise in its middle in each place of a URL.
func checkHidden(t rapid.TB, noise string) {
	secret := "SECRET" + noise + "SECRET"
	forms := []string{"nats://joe:%s@hub:1", "joe:%s@hub:1", "wss://hub/?key=%s"}
	if !strings.Contains(noise, ":") { // or else its beginning is a user's name
		forms = append(forms, "nats://%s@hub:1")
	}
	for _, form := range forms {
		text := fmt.Sprintf(form, secret)
		if _, err := ParseURL(text); strings.Contains(fmt.Sprint(URL(text), err), "SECRET") {
			t.Errorf("%q is shown as %q, with the error %v", text, URL(text), err)
		}
	}
}

func TestSecretsWithAnyCharactersAreHidden(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) { checkHidden(t, rapid.StringMatching(`[a@:/?#%, ]{0,6}`).Draw(t, "noise")) })
}

func FuzzURL(f *testing.F) {
	f.Add("://@?")
	f.Fuzz(func(t *testing.T, noise string) { checkHidden(t, noise) })
}
