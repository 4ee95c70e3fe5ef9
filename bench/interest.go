package main

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// probeInterval is the time between the messages that test whether interest has reached a server.
const probeInterval = 5 * time.Millisecond

// probes numbers the subjects of those messages.
var probes atomic.Int64

// awaitInterest waits until each server knows the subscriptions that the others have in the account of the addresses.
func awaitInterest(servers []address) error {
	for _, to := range servers {
		for _, from := range servers {
			if from.AddrPort != to.AddrPort {
				if err := probeInterest(from, to); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// probeInterest subscribes to a new subject on one server, and publishes on another until a message arrives. Servers
// pass on an account's interest in order, so over an established link that also confirms earlier subscriptions.
func probeInterest(from, to address) (err error) {
	subject := fmt.Sprintf("bench.probe.%d", probes.Add(1))
	receiver, err := rawSockets{}.receive(to, subscription{subjects: []string{subject}, sid: 1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, receiver.stop()) }()
	return publishUntilReceived(from, subject, receiver)
}

func publishUntilReceived(from address, subject string, receiver agent) error {
	c, err := dialRaw(from)
	if err != nil {
		return err
	}
	defer c.close()
	for start := time.Now(); receiver.count() == 0; time.Sleep(probeInterval) {
		if time.Since(start) > readyWithin {
			return fmt.Errorf("no message on %s from %v reached the other server in %v", subject, from.AddrPort, readyWithin)
		}
		if err := c.write(appendPub(nil, subject, "", nil)); err != nil {
			return err
		}
	}
	return nil
}
