package ldap

import (
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
)

// preflight reads the TLS files, as Open does.
func preflight(s *option.Settings) error {
	_, err := tlsoption.Config(s)
	return err
}
