package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
)

// pullOperation is in the subject of a pull request, under any prefix of the JetStream API.
const pullOperation = ".CONSUMER.MSG.NEXT."

func publish(c *call, from *client) error {
	m, err := c.readMessage(from, c.name)
	if err != nil {
		return err
	}
	var ctx context.Context
	if c.query.Has("timeout") {
		limited, cancel, err := c.withTimeout(probeDelay)
		if err != nil {
			return err
		}
		defer cancel()
		ctx = limited
	} else {
		ctx = c.whileCallerWaits(probeDelay)
	}
	if err := c.responders.publish(ctx, from, m); err != nil {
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
	responses, probeAfter := from.inbox, probeDelay
	isPull := strings.Contains(m.Subject, pullOperation)
	if isPull {
		if err := checkPull(m.Data); err != nil {
			return err
		}
		responses = newInbox() // a consumer's message does not say which request it answers
		defer responses.close()
		probeAfter = 0
	}
	ctx, cancel, err := c.withTimeout(probeAfter)
	if err != nil {
		return err
	}
	defer cancel()
	pending, err := responses.expect(ctx, from)
	if err == nil && isPull {
		err = c.confirmCaller(ctx) // as late as possible
	}
	if err == nil {
		err = from.send(ctx, pending, m)
	}
	if err != nil {
		return err
	}
	m.Data = nil
	c.releaseBody()
	response, err := pending.await(ctx)
	if errors.Is(err, errNoResponders) {
		return failure(http.StatusServiceUnavailable, "no responders on %q", m.Subject)
	}
	if err != nil {
		return err
	}
	c.respondWithMessage(response, pending.reply)
	return nil
}

// checkPull refuses a pull request for several messages, of which all but the first would be used up unseen. JetStream
// judges the rest.
func checkPull(body []byte) error {
	var pull struct {
		Batch int64 `json:"batch"`
	}
	if json.Unmarshal(body, &pull) != nil {
		pull.Batch, _ = strconv.ParseInt(string(bytes.TrimSpace(body)), 10, 64) // the short form, or else 0
	}
	if pull.Batch > 1 {
		return failure(http.StatusBadRequest, "a request has one response, so the batch must be 1, got %d", pull.Batch)
	}
	return nil
}

func store(c *call, from *client) error {
	m, err := c.readMessage(from, c.name)
	if err != nil {
		return err
	}
	if err := c.applyMessageID(from, m.Header, ""); err != nil {
		return err
	}
	ctx, cancel, err := c.withTimeout(probeDelay)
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
