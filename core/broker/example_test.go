package broker_test

import (
	"fmt"
	"log"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/broker"
)

// A broker without a port serves the usual NATS client inside the process.
func Example() {
	b, err := broker.New(broker.Options{DontListen: true})
	if err != nil {
		log.Fatal(err)
	}
	if err := b.Start(); err != nil {
		log.Fatal(err)
	}
	defer b.Shutdown()

	client, err := nats.Connect("", nats.InProcessServer(b), nats.Timeout(time.Minute))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	orders, err := client.SubscribeSync("orders.>")
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Publish("orders.new", []byte("two pumps")); err != nil {
		log.Fatal(err)
	}
	m, err := orders.NextMsg(time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", m.Subject, m.Data)
	// Output: orders.new: two pumps
}
