package storagetest

import (
	"context"
	"reflect"
	"regexp"
	"strings"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

var driverName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

func (k *kit) describes() {
	d := k.Driver.Describe()
	if !driverName.MatchString(d.Name) {
		k.Errorf("name %q: want lower-case letters, digits and dashes", d.Name)
	}
	if d.Summary == "" || strings.Contains(d.Summary, "\n") {
		k.Errorf("summary %q: want one line", d.Summary)
	}
	for _, o := range d.Options.Options() {
		if o.Doc == "" {
			k.Errorf("option %q is not documented", o.Name)
		}
	}
	if d.Capabilities&storage.Exclusive != 0 && d.Capabilities&storage.Persistent == 0 {
		k.Error("declares Exclusive without Persistent")
	}
	if (d.Capabilities&storage.Persistent != 0) != (k.Class != storage.SurvivesNothing) {
		k.Errorf("class %v with capabilities %b", k.Class, d.Capabilities)
	}
	k.open()
	if again := k.Driver.Describe(); !reflect.DeepEqual(d, again) {
		k.Errorf("describes itself as %+v first and as %+v when open", d, again)
	}
}

func (k *kit) refusesSettings() {
	table := k.Driver.Describe().Options
	for name, text := range k.Invalid {
		h := new(conformance.Host)
		settings, err := conformance.Settings(k.TB, table, text)
		if err == nil {
			var store storage.Store
			store, _, err = k.Driver.Open(context.Background(), settings, h)
			if err == nil {
				_, _ = store.Close(context.Background())
				k.Errorf("%s: accepted", name)
				continue
			}
		}
		secrets := conformance.Secrets(table, conformance.Value(k.TB, text))
		for _, leak := range conformance.Leaks(secrets, err.Error(), h.Logged()) {
			k.Errorf("%s: a secret is leaked: %s", name, leak)
		}
	}
}
