package main

import (
	"context"
	"encoding/json"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// prices are in cents.
var prices = map[string]int{"tea": 450, "coffee": 700, "cocoa": 520}

type order struct {
	Item string `json:"item"`
}

// result is what the customer's page shows.
type result struct {
	Order uint64 `json:"order"`
	Item  string `json:"item"`
	Paid  bool   `json:"paid"`
	Cents int    `json:"cents"`
}

// startBilling charges each order in the stream of all customers' orders.
func startBilling(ctx context.Context, b brokers) (stop func(), err error) {
	js, err := b.connect(nats.UserInfo("billing", "change-me"))
	if err != nil {
		return nil, err
	}
	nc := js.Conn()
	err = retry(ctx, func(ctx context.Context) error {
		billing, err := js.Consumer(ctx, "ORDERS", "billing")
		if err != nil {
			return err
		}
		_, err = billing.Consume(func(m jetstream.Msg) {
			if err := charge(nc, m); err != nil {
				slog.Warn("An order will be delivered again", "subject", m.Subject(), "error", err)
			}
		}, jetstream.PullExpiry(5*time.Second))
		return err
	})
	if err != nil {
		nc.Close()
		return nil, err
	}
	return nc.Close, nil
}

// charge publishes the result of an order to its customer.
func charge(nc *nats.Conn, m jetstream.Msg) error {
	stored, err := m.Metadata()
	if err != nil {
		return err
	}
	var o order
	if err := json.Unmarshal(m.Data(), &o); err != nil {
		return m.TermWithReason(err.Error())
	}
	cents, known := prices[o.Item]
	// The import has put the account into the subject, so a customer cannot order in another's name.
	account := strings.Split(m.Subject(), ".")[1]
	news := nats.NewMsg("news." + account + ".orders")
	// With the order's number as its ID, the result of a repeated delivery is stored once.
	news.Header.Set(jetstream.MsgIDHeader, strconv.FormatUint(stored.Sequence.Stream, 10))
	news.Data, err = json.Marshal(result{Order: stored.Sequence.Stream, Item: o.Item, Paid: known, Cents: cents})
	if err != nil {
		return err
	}
	if err := nc.PublishMsg(news); err != nil {
		return err
	}
	return m.Ack()
}
