package connect

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// JetStreamSubject returns the subject of an operation such as "STREAM.INFO.ORDERS", in the domain or below the prefix
// that the context names. Internal use: only the commands need it.
func (d *Dialer) JetStreamSubject(operation string) string {
	if d.apiPrefix != "" {
		return d.apiPrefix + "." + operation
	}
	return api.Subject(d.domain, operation)
}

// checkDomain returns an error unless the context means the JetStream of the connected server.
func (d *Dialer) checkDomain(nc *nats.Conn) error {
	const operation = "INFO"
	domain := nc.ConnectedDomain()
	meant := d.JetStreamSubject(operation)
	if meant == api.Subject("", operation) || meant == api.Subject(domain, operation) {
		return nil
	}
	place := fmt.Sprintf("is in the domain %q", domain)
	if domain == "" {
		place = "has no domain"
	}
	server := redact.Servers(nc.ConnectedUrl())
	if d.apiPrefix != "" { // which may also be an import from another account
		return fmt.Errorf("this command cannot follow the context's jetstream_api_prefix %q.\n"+
			"It would act in your own account on %s, which %s. "+
			"Use a context without the prefix, for a server and an account that the prefix leads to",
			d.apiPrefix, server, place)
	}
	return fmt.Errorf("the context has jetstream_domain %q, but %s %s.\n"+
		"This command acts on the server that it connects to. Use a context whose url names a server of %[1]q",
		d.domain, server, place)
}

// DialToSend is [Dialer.Dial] for a command that sends to a subject that the user has given. Only a subject of the
// JetStream API without a domain depends on the connected server. Internal use: only the commands need it.
func (d *Dialer) DialToSend(name, subject string, options ...nats.Option) (*nats.Conn, error) {
	if strings.HasPrefix(subject, api.Subject("", "")) {
		return d.Dial(name, options...)
	}
	return d.DialAnyDomain(name, options...)
}
