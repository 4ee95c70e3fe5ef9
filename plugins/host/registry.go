package host

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

// Drivers lists the compiled-in drivers of a program, by contract.
type Drivers struct {
	Auth      []auth.Driver
	Storage   []storage.Driver
	Transform []transform.Driver
	// Runtimes load drivers from artefacts.
	Runtimes []Runtime
	// OmittedStorage maps the names of storage drivers that this build leaves out to the reason, which the
	// configuration error shows.
	OmittedStorage map[string]string
}

// Registry holds the compiled-in drivers and the plugin runtimes, by name. It is immutable and safe for concurrent use.
type Registry struct {
	auth      map[string]authDriver
	storage   map[string]storage.Driver
	transform map[string]transform.Driver
	runtimes  map[string]Runtime

	omittedStorage map[string]string
}

// authDriver is an authenticator driver with its description, which never changes.
type authDriver struct {
	driver      auth.Driver
	description auth.Description
	status      func() artefact.Status // of its plugin; nil for a compiled-in driver
}

// NewRegistry returns a registry. Names must be unique among the drivers of a contract and among the runtimes.
func NewRegistry(drivers Drivers) (*Registry, error) {
	r := &Registry{
		auth:      make(map[string]authDriver, len(drivers.Auth)),
		storage:   make(map[string]storage.Driver, len(drivers.Storage)),
		transform: make(map[string]transform.Driver, len(drivers.Transform)),
		runtimes:  make(map[string]Runtime, len(drivers.Runtimes)),

		omittedStorage: maps.Clone(drivers.OmittedStorage),
	}
	for _, runtime := range drivers.Runtimes {
		if err := register(r.runtimes, "runtime", runtime.Name(), runtime); err != nil {
			return nil, err
		}
	}
	for _, driver := range drivers.Auth {
		d := driver.Describe()
		known := authDriver{driver: driver, description: d}
		if err := register(r.auth, "authenticator driver", d.Name, known); err != nil {
			return nil, err
		}
		if err := d.Validate(); err != nil {
			return nil, fmt.Errorf("the authenticator driver %q has an invalid description: %w", d.Name, err)
		}
	}
	for _, driver := range drivers.Storage {
		d := driver.Describe()
		if err := register(r.storage, "storage driver", d.Name, driver); err != nil {
			return nil, err
		}
	}
	for _, driver := range drivers.Transform {
		d := driver.Describe()
		if err := register(r.transform, "transform driver", d.Name, driver); err != nil {
			return nil, err
		}
		if err := d.Validate(); err != nil {
			return nil, fmt.Errorf("the transform driver %q has an invalid description: %w", d.Name, err)
		}
	}
	return r, nil
}

// register adds a driver under its name.
func register[D any](known map[string]D, what, name string, driver D) error {
	switch _, taken := known[name]; {
	case name == "":
		return fmt.Errorf("the %s of type %T has no name", what, driver)
	case taken:
		return fmt.Errorf("two %ss are named %q", what, name)
	}
	known[name] = driver
	return nil
}

// Auth returns the descriptions of the authenticator drivers, sorted by name.
func (r *Registry) Auth() []auth.Description {
	var descriptions []auth.Description
	for _, name := range slices.Sorted(maps.Keys(r.auth)) {
		descriptions = append(descriptions, r.auth[name].description)
	}
	return descriptions
}

// Storage returns the storage driver with the given name, or nil.
func (r *Registry) Storage(name string) storage.Driver { return r.storage[name] }

// names returns the sorted names of drivers, for error messages.
func names[D any](drivers map[string]D) string {
	if len(drivers) == 0 {
		return "none"
	}
	return strings.Join(slices.Sorted(maps.Keys(drivers)), ", ")
}
