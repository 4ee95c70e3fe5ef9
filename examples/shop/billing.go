package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

const (
	maxOrderSize = 1 << 20
	// receiptTimeout is below the endpoint's timeout.
	receiptTimeout = 3 * time.Second
)

// prices are in cents.
var prices = map[string]int{"tea": 450, "coffee": 700, "cocoa": 520}

type order struct {
	Item string `json:"item"`
}

// result is what the customer's page shows.
type result struct {
	Order  uint64 `json:"order"`
	Item   string `json:"item"`
	Region string `json:"region"`
	Paid   bool   `json:"paid"`
	Cents  int    `json:"cents"`
}

// billing receives the webhook. It answers with 2xx only when the result is in the customer's stream, so the broker
// repeats the order until then.
type billing struct {
	nc       *nats.Conn
	verifier *standardwebhooks.Webhook
}

// newBilling takes the URLs of the servers, separated by commas. They need not run yet.
func newBilling(servers string) (*billing, error) {
	password, err := readSecret("billing.secret")
	if err != nil {
		return nil, err
	}
	secret, err := readSecret("webhook.secret")
	if err != nil {
		return nil, err
	}
	verifier, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		return nil, fmt.Errorf("webhook.secret: %w", err)
	}
	nc, err := nats.Connect(servers, nats.UserInfo("billing", password),
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(250*time.Millisecond))
	if err != nil {
		return nil, err
	}
	return &billing{nc: nc, verifier: verifier}, nil
}

// readSecret reads a file that shop.conf reads too. Like the broker, it drops a byte order mark and the line ending.
func readSecret(file string) (string, error) {
	text, err := os.ReadFile(file)
	return strings.TrimRight(strings.TrimPrefix(string(text), "\ufeff"), "\r\n"), err
}

func (b *billing) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxOrderSize))
	if err != nil || b.verifier.Verify(body, r.Header) != nil {
		http.Error(w, "The request is not from the broker.", http.StatusUnauthorized)
		return
	}
	// The subject is orders.ACCOUNT.REGION. The import has added the account, so a customer can order only for herself.
	tokens := strings.Split(r.Header.Get("Nats-Subject"), ".")
	number, err := strconv.ParseUint(r.Header.Get("Nats-Sequence"), 10, 64)
	var o order
	if err != nil || len(tokens) < 3 || json.Unmarshal(body, &o) != nil {
		http.Error(w, "This is no order.", http.StatusBadRequest)
		return
	}
	if !b.nc.IsConnected() { // 503 holds all orders back, and uses up none of their deliveries
		http.Error(w, "Billing has no connection to the broker.", http.StatusServiceUnavailable)
		return
	}
	account, region := tokens[1], tokens[len(tokens)-1]
	cents, known := prices[o.Item]
	news := result{Order: number, Item: o.Item, Region: region, Paid: known, Cents: cents}
	if err := b.store(r.Context(), account, r.Header.Get("Webhook-Id"), news); err != nil {
		slog.Warn("An order will be delivered again", "order", number, "error", err)
		http.Error(w, "The result is not stored.", http.StatusInternalServerError) // other orders go on
		return
	}
	slog.Info("Billed", "order", number, "account", account)
}

// store returns when a customer's stream has acknowledged a result. With the same ID, a repeated one is stored once.
func (b *billing) store(ctx context.Context, account, id string, r result) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	// The stream acknowledges in the customer's account, from where only an imported subject leads back.
	receipts, err := b.nc.SubscribeSync("receipts." + account + "." + rand.Text())
	if err != nil {
		return err
	}
	defer receipts.Unsubscribe()
	err = b.nc.PublishMsg(&nats.Msg{
		Subject: "news." + account + ".orders", Reply: receipts.Subject, Header: nats.Header{nats.MsgIdHdr: {id}},
		Data: data,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	receipt, err := receipts.NextMsgWithContext(ctx)
	if err != nil {
		return err
	}
	var ack struct {
		Sequence uint64 `json:"seq"`
	}
	if json.Unmarshal(receipt.Data, &ack) != nil || ack.Sequence == 0 {
		return fmt.Errorf("the stream answers %.200q", receipt.Data)
	}
	return nil
}
