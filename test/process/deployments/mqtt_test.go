//go:build integration

package deployments

import (
	"fmt"
	"testing"

	paho "github.com/eclipse/paho.mqtt.golang"

	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// The script also drops the header by which a live message is known to have a stored copy.
func TestOutputsThatAnMQTTSessionKeepsAreCharged(t *testing.T) {
	t.Parallel()
	const size = 500_000
	messages, address := testsize.Pick(24, 120), freeport.Addr(t)
	p := startSingle(t, jetStream+block+fmt.Sprintf("mqtt { listen: %q }\nbudgets { max_cpu: -1 }", address))
	p.as("app").deploy(scriptOn("deliver", "orders.>"), scriptOf(t, `export default m => ({
		data: new Uint8Array(+m.text()), headers: {}
	})`))
	await := func(token paho.Token) {
		t.Helper()
		natsgo.Await(t, "a response", token.Done())
		check(t, token.Error())
	}
	client := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + address).
		SetUsername("app").SetPassword("app").SetClientID("c").SetAutoAckDisabled(true))
	await(client.Connect())
	defer client.Disconnect(0)
	for n := range messages / 2 {
		await(client.Publish(fmt.Sprint("orders/", n), 1, true, fmt.Sprint(size)))
	}
	received := make(chan paho.Message, messages)
	await(client.Subscribe("orders/+", 1, func(_ paho.Client, m paho.Message) { received <- m }))
	for n := range messages / 2 {
		await(client.Publish("orders/new", 1, false, fmt.Sprint(size+n)))
	}
	var all []paho.Message
	for n := range messages {
		m := natsgo.Await(t, "a message", received)
		if want := size + max(n-messages/2, 0); len(m.Payload()) != want {
			t.Fatalf("message %d has %d bytes, want %d", n, len(m.Payload()), want)
		}
		all = append(all, m)
	}
	_, err := p.as("app").Remove(t.Context(), api.Request{Name: "deliver"})
	check(t, err)
	awaitKept := func(n int) {
		t.Helper()
		poll.Until(t, func() error {
			if bytes := p.charged(); (bytes+size/2)/size != int64(n) {
				return fmt.Errorf("%d bytes are charged for %d messages", bytes, n)
			}
			return nil
		})
	}
	awaitKept(messages)
	for _, m := range all[2:] {
		m.Ack()
	}
	awaitKept(2)
	client.Disconnect(0)
	p.awaitEmptyBudget()
}
