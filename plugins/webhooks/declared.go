package webhooks

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/option"
)

// defaultAckWait is that of a consumer that sets none.
const defaultAckWait = 30 * time.Second

// checkDeclared returns why an endpoint would refuse the consumer that the same file declares for it. It reads the
// block of the module "declare" as written, since that module may not be linked, and reports malformed values itself.
func checkDeclared(modules *option.Value, from source, timeout time.Duration) error {
	for _, stream := range field(field(modules, "declare"), "streams").List {
		account := cmp.Or(field(stream, "account").Text, "$G")
		isForTemplate := field(stream, "template").Text != ""
		if isForTemplate || account != from.account || field(stream, "name").Text != from.stream {
			continue
		}
		for _, consumer := range field(stream, "consumers").List {
			if field(consumer, "name").Text == from.consumer {
				return checkDeclaredConsumer(consumer, timeout)
			}
		}
	}
	return nil
}

func checkDeclaredConsumer(written *option.Value, timeout time.Duration) error {
	if field(written, "deliver_subject").Text != "" {
		return fmt.Errorf("%w: it is a push consumer", errUnsuitable)
	}
	c := jetstream.ConsumerConfig{
		AckWait: defaultAckWait,
		BackOff: make([]time.Duration, len(field(written, "backoff").List)),
	}
	if cmp.Or(field(written, "ack_policy").Text, "explicit") != "explicit" {
		c.AckPolicy = jetstream.AckNonePolicy
	}
	if wait, err := time.ParseDuration(field(written, "ack_wait").Text); err == nil && wait > 0 {
		c.AckWait = wait
	}
	if groups := field(written, "priority_groups"); groups.Text != "" || len(groups.List) > 0 {
		c.PriorityGroups = []string{groups.Text}
	}
	c.Metadata = map[string]string{api.ForwardKey: field(field(written, "metadata"), api.ForwardKey).Text}
	return checkConsumer(&c, timeout)
}

// field returns an entry of a block, or an empty value.
func field(block *option.Value, key string) *option.Value {
	if block != nil {
		for _, f := range block.Fields {
			if strings.EqualFold(f.Key, key) {
				return f.Value
			}
		}
	}
	return new(option.Value)
}
