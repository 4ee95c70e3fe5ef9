package stantest

import (
	"testing"

	"github.com/nats-io/stan.go"
)

// BenchmarkPublish measures a lone synchronous publisher, with the client in the same process.
func BenchmarkPublish(b *testing.B) {
	sc, payload := newFixture(b, "file", nil).start().stan("me"), make([]byte, 128)
	for b.Loop() {
		must(b, sc.Publish("foo", payload))
	}
}

// BenchmarkDeliver measures synchronous publishes to a subscriber that is caught up and acknowledges.
func BenchmarkDeliver(b *testing.B) {
	for _, driver := range []string{"file", "sqlite", "postgres"} {
		b.Run(driver, func(b *testing.B) {
			sc, payload := newFixture(b, driver, nil).start().stan("me"), make([]byte, 128)
			received := make(chan struct{}, 1)
			_, err := sc.Subscribe("foo", func(*stan.Msg) { received <- struct{}{} })
			must(b, err)
			for b.Loop() {
				must(b, sc.Publish("foo", payload))
				<-received
			}
		})
	}
}
