package configured

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// fullWeight is the weight of a mapping destination that receives every message.
const fullWeight = 100

// JoinDomain adds the subject mappings with which an account reaches the API, key-value buckets and object stores as
// $JS.<domain>.API. Mappings that the account already has for those subjects are kept.
func JoinDomain(d *account.Definition, domain string) error {
	d.Domain = cmp.Or(d.Domain, domain) // a default domain comes first
	for _, group := range []string{"INFO", "STREAM.>", "CONSUMER.>", "DIRECT.>", "META.>", "SERVER.>", "ACCOUNT.>"} {
		if err := addDomainMapping(d, domain, group, "$JS.API."+group); err != nil {
			return err
		}
	}
	for _, subjects := range []string{"$KV.>", "$OBJ.>"} {
		if err := addDomainMapping(d, domain, subjects, subjects); err != nil {
			return err
		}
	}
	return nil
}

// addDomainMapping maps $JS.<domain>.API.<suffix> to destination.
func addDomainMapping(d *account.Definition, domain, suffix, destination string) error {
	source := "$JS." + domain + ".API." + suffix
	if slices.ContainsFunc(d.Mappings, func(m *mapping.Mapping) bool { return m.Source() == source }) {
		return nil
	}
	m, err := mapping.New(source, []mapping.Destination{{Subject: destination, Weight: fullWeight}})
	if err != nil {
		return fmt.Errorf("JetStream domain %q: %w", domain, err)
	}
	d.Mappings = append(slices.Clip(d.Mappings), m)
	return nil
}
