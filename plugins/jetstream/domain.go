package jetstream

import (
	coreaccount "github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config/configured"
)

// JoinDomain adds the subject mappings with which an account reaches the API, key-value buckets and object stores as
// $JS.<domain>.API. Mappings that the account already has for those subjects are kept.
func JoinDomain(d *coreaccount.Definition, domain string) error {
	return configured.JoinDomain(d, domain)
}
