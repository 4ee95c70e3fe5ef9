package httpapi

import (
	"errors"
	"net/http"

	"github.com/nats-io/nats.go"
)

func publish(c *call, from *client) error {
	m, err := c.readMessage(from, c.name)
	if err != nil {
		return err
	}
	if err := from.publish(c.r.Context(), m); err != nil {
		return err
	}
	c.w.WriteHeader(http.StatusAccepted)
	return nil
}

func request(c *call, from *client) error {
	m, err := c.readMessage(from, c.name)
	if err != nil {
		return err
	}
	ctx, cancel, err := c.withTimeout()
	if err != nil {
		return err
	}
	defer cancel()
	response, err := from.request(ctx, m)
	if errors.Is(err, errNoResponders) {
		return failure(http.StatusServiceUnavailable, "no responders on %q", m.Subject)
	}
	if err != nil {
		return err
	}
	c.respondWithMessage(response)
	return nil
}

func store(c *call, from *client) error {
	m, err := c.readMessage(from, c.name)
	if err != nil {
		return err
	}
	if id := c.r.Header.Get("Idempotency-Key"); id != "" {
		m.Header.Set(nats.MsgIdHdr, id)
	}
	ctx, cancel, err := c.withTimeout()
	if err != nil {
		return err
	}
	defer cancel()
	ack, err := from.store(ctx, m)
	if err != nil {
		return err
	}
	c.respond(http.StatusOK, "application/json", ack.document)
	return nil
}
