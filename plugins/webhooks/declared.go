package webhooks

import (
	"cmp"
	"fmt"
	"math"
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
			name := cmp.Or(field(consumer, "name").Text, field(consumer, "durable_name").Text)
			isResponse := field(consumer, "config").Kind == option.Map // the endpoint checks it when it starts
			if name == from.consumer && !isResponse {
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
		AckWait: declaredAckWait(field(written, "ack_wait")),
		BackOff: make([]time.Duration, len(field(written, "backoff").List)),
	}
	if cmp.Or(field(written, "ack_policy").Text, "explicit") != "explicit" {
		c.AckPolicy = jetstream.AckNonePolicy
	}
	if groups := field(written, "priority_groups"); groups.Text != "" || len(groups.List) > 0 {
		c.PriorityGroups = []string{groups.Text}
	}
	c.Metadata = map[string]string{api.ForwardKey: field(field(written, "metadata"), api.ForwardKey).Text}
	return checkConsumer(&c, timeout)
}

// declaredAckWait returns the longest duration for a form that only the module "declare" reads, such as days.
func declaredAckWait(written *option.Value) time.Duration {
	if written.Kind == option.Int || written.Kind == option.Invalid {
		return cmp.Or(time.Duration(written.Int), defaultAckWait)
	}
	wait, err := time.ParseDuration(written.Text)
	if err != nil {
		return math.MaxInt64
	}
	return cmp.Or(wait, defaultAckWait)
}

// field returns an entry of a block, or an empty value if it is absent or JSON's null.
func field(block *option.Value, key string) *option.Value {
	if block != nil {
		for _, f := range block.Fields {
			isNull := f.Value.Kind == option.String && f.Value.Notation == option.JSONNotation
			if strings.EqualFold(f.Key, key) && !isNull {
				return f.Value
			}
		}
	}
	return new(option.Value)
}
