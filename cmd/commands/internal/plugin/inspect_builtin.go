package plugin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option/suggest"
)

// builtInManifest describes the compiled-in drivers with a name, or with CONTRACT/NAME. It returns nil if that is the
// name of a file, and an error if it names neither.
func builtInManifest(drivers daemon.Drivers, name string) (*artefact.Manifest, error) {
	info, statErr := os.Stat(name)
	if statErr == nil && !info.IsDir() {
		return nil, nil
	}
	var m artefact.Manifest
	var known []string
	matches := func(contract, driver string) bool {
		known = append(known, driver)
		return name == driver || name == contract+"/"+driver
	}
	for _, driver := range drivers.Auth {
		if d := driver.Describe(); matches("auth", d.Name) {
			m.Auth = &d
		}
	}
	for _, driver := range drivers.Transform {
		if d := driver.Describe(); matches("transform", d.Name) {
			m.Transform = &d
		}
	}
	for _, driver := range drivers.Storage {
		if d := driver.Describe(); matches("storage", d.Name) {
			m.Storage = &d
		}
	}
	switch {
	case m != artefact.Manifest{}:
		return &m, nil
	case errors.Is(statErr, fs.ErrNotExist) && !strings.ContainsAny(name, `./\`):
		return nil, fmt.Errorf("there is no such file or built-in driver as %q%s\nBuilt-in drivers: %s\n"+
			"The options of an object store, such as s3, are among those of tiered",
			name, suggest.Hint(name, known...), strings.Join(known, ", "))
	}
	return nil, nil
}
