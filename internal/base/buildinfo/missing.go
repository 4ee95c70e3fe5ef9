package buildinfo

import "fmt"

// MissingModuleError says that something needs a built-in module which this program lacks.
type MissingModuleError struct{ Module string }

// Without returns a *[MissingModuleError].
func Without(module string) error { return &MissingModuleError{module} }

// Error names the module, and how to get it.
func (e *MissingModuleError) Error() string {
	return fmt.Sprintf("this program was built without module %q; use the full program, or "+
		"`trellis build --with %[1]s`", e.Module)
}
