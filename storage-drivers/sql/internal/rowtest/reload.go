package rowtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

type credentialReloader interface {
	ReloadCredentials(context.Context, *option.Settings) (commit func(), err error)
}

// Rotation describes a change of the user with which a store connects.
type Rotation struct {
	Old, New string // connection strings
	Refused  []string
	// Retire ends the connections of the old user, and keeps it from making new ones.
	Retire func()
}

// Rotate changes the file with the connection string of an open store, and reloads it.
func Rotate(t *testing.T, driver storage.Driver, r Rotation) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "dsn")
	save := func(dsn string) {
		if err := os.WriteFile(file, []byte(dsn+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	save(r.Old)
	settings, err := conformance.Settings(t, driver.Describe().Options, fmt.Sprintf(`{"dsn_file": %q}`, file))
	if err != nil {
		t.Fatal(err)
	}
	store, opening, err := driver.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close(context.Background())
	reloader := store.(credentialReloader)
	for _, length := range []int{0, 3, len(r.Old) - 1} { // the file is being written
		save(r.Old[:length])
		if _, err := reloader.ReloadCredentials(t.Context(), settings); err != nil {
			t.Errorf("the reload has refused the beginning %q: %v", r.Old[:length], err)
		}
	}
	for _, dsn := range r.Refused {
		save(dsn)
		if _, err := reloader.ReloadCredentials(t.Context(), settings); err == nil {
			t.Errorf("the reload has accepted %q", dsn)
		}
	}
	save(r.New)
	commit, err := reloader.ReloadCredentials(t.Context(), settings)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	r.Retire()
	NewWriter(store, opening, 0).Must(t, Create(logA))
	if _, err := store.Documents(t.Context(), nil, nil, 1); err != nil {
		t.Error(err)
	}
}
