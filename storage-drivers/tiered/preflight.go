package tiered

import (
	"fmt"

	"github.com/trellismq/trellis/sdk/option"
)

// preflight passes the check on to the drivers of the local store and of the objects.
func (d *Driver) preflight(s *option.Settings) error {
	if err := d.objectsOption.Get(s).settings.Preflight(); err != nil {
		return fmt.Errorf("objects: %w", err)
	}
	if err := d.localOption.Get(s).settings.Preflight(); err != nil {
		return fmt.Errorf("local: %w", err)
	}
	return nil
}
