package orders

import (
	"context"
	"errors"
	"strings"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Tenant makes transformers that prefix subjects with a tenant's name.
type Tenant struct{}

var (
	tenant      = option.Text("tenant").Required().Doc("Name of the tenant; in upper case it begins all subjects.")
	tenantTable = option.NewTable(tenant)
)

// Describe returns the driver's name, hooks and options.
func (Tenant) Describe() transform.Description {
	return transform.Description{
		Name:    "tenant",
		Summary: "subjects that begin with the name of a tenant",
		Hooks:   transform.OnPublish,
		// Parts that are not in Reads are empty. To read the Payload or the Header, add it and remove Dependence.
		Reads:      transform.Subject,
		Writes:     transform.Subject,
		Dependence: transform.OnSubject,
		Options:    tenantTable,
	}
}

// Open refuses a name that would be more than one token.
func (Tenant) Open(_ context.Context, settings *option.Settings, _ host.Host) (transform.Transformer, error) {
	name := strings.ToUpper(tenant.Get(settings))
	if name == "" || strings.ContainsAny(name, ".*> \t\r\n") {
		return nil, errors.New("the name of a tenant is one token of a subject")
	}
	return prefix(name + "."), nil
}

// prefix is a transformer that prepends itself to subjects.
type prefix string

// Transform is called once for each subject; the broker caches the result.
func (p prefix) Transform(_ context.Context, batch *transform.Batch, answer *transform.Answer) error {
	for _, m := range batch.Messages {
		subject := append(answer.Scratch(len(p)+len(m.Subject)), p...)
		subject = append(subject, m.Subject...)
		answer.Replace(transform.Change{}.WithSubject(subject))
	}
	return nil
}

// Close has nothing to release.
func (prefix) Close(context.Context) error { return nil }
