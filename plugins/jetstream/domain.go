package jetstream

import (
	"fmt"
	"slices"

	coreaccount "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// everyMessage is the weight of a mapping that all messages follow.
const everyMessage = 100

// JoinDomain lets an account reach the API by the name of a domain as well, $JS.DOMAIN.API, and through
// it the subjects of key-value buckets. Mappings that the account has for the same subjects stay.
func JoinDomain(d *coreaccount.Definition, domain string) error {
	for _, called := range []string{"INFO", "STREAM.>", "CONSUMER.>", "DIRECT.>", "META.>", "SERVER.>", "ACCOUNT.>"} {
		if err := rename(d, domain, called, apiPrefix+called); err != nil {
			return err
		}
	}
	for _, space := range []string{"$KV.>", "$OBJ.>"} {
		if err := rename(d, domain, space, space); err != nil {
			return err
		}
	}
	return nil
}

// rename maps a subject below the domain's API to another one.
func rename(d *coreaccount.Definition, domain, below, destination string) error {
	source := "$JS." + domain + ".API." + below
	if slices.ContainsFunc(d.Mappings, func(m *mapping.Mapping) bool { return m.Source() == source }) {
		return nil
	}
	m, err := mapping.New(source, []mapping.Destination{{Subject: destination, Weight: everyMessage}})
	if err != nil {
		return fmt.Errorf("JetStream domain %q: %w", domain, err)
	}
	d.Mappings = append(slices.Clip(d.Mappings), m)
	return nil
}
