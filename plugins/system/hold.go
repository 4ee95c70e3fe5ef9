package system

import (
	"encoding/json"
	"fmt"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/hold"
)

// serveHolds applies the requests to hold the messages of a stream that changes its leader. The service runs on the
// goroutine of the route, so that the next PONG confirms a request.
func (c *cluster) serveHolds() (err error) {
	options := broker.ServiceOptions{Name: "holds", NonBlocking: true, Handle: c.applyHold}
	c.holds, err = c.system.Broker.NewService(options)
	if err != nil {
		return err
	}
	if err := c.holds.Subscribe(c.system.account, hold.Subject, ""); err != nil {
		c.holds.Close()
		return fmt.Errorf("subscription to %q: %w", hold.Subject, err)
	}
	return nil
}

func (c *cluster) applyHold(m *broker.Message) {
	var request hold.Request
	err := json.Unmarshal(m.Body(), &request)
	if err == nil {
		err = contract.Of(c.system.Broker).Streams().ApplyHold(request)
	}
	if err != nil {
		c.system.Log.Warnf("Ignoring an invalid request to hold messages: %v", err)
	}
}
