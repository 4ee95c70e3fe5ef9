package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	rightsGetRow, rightsPutRow = "gets with a right", "puts with a right"

	priceKeys, pricesInFlight = 1000, 256

	// rightsScript gives the user "listed" the subjects that follow from the right of any other user.
	rightsScript = `const publish = [
  "$KV.prices.>", "$JS.FC.KV_prices.*.*", "$JS.FC.*.*.KV_prices.*.*",
  "$JS.ACK.KV_prices.*.*.*.*.*.*", "$JS.ACK.*.*.KV_prices.*.*.*.*.*.>",
  ...[
    "INFO", "STREAM.NAMES", "STREAM.INFO.KV_prices", "STREAM.MSG.GET.KV_prices", "STREAM.PURGE.KV_prices",
    "DIRECT.GET.KV_prices", "DIRECT.GET.KV_prices.>",
    "CONSUMER.CREATE.KV_prices", "CONSUMER.CREATE.KV_prices.*", "CONSUMER.CREATE.KV_prices.*.>",
    "CONSUMER.INFO.KV_prices.*", "CONSUMER.MSG.NEXT.KV_prices.*", "CONSUMER.DELETE.KV_prices.*",
  ].map((operation) => "$JS.API." + operation),
];
export default ({ user }) => user === "listed"
  ? { user, account: "STREAMS", publish, subscribe: "_INBOX.>" }
  : { user, account: "STREAMS", kv: { prices: "write" } };`
)

// rightsCells measures the rows that compare a right with a list of the same subjects.
func (o options) rightsCells(ctx context.Context, p program, dir string) (cells [][]string, err error) {
	if !o.selectsRow(rightsGetRow) && !o.selectsRow(rightsPutRow) {
		return nil, nil
	}
	s, err := startWithPrices(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	defer s.stop()
	for _, row := range []struct {
		name, subjects string
		size           int
	}{
		{rightsGetRow, "$JS.API.DIRECT.GET.KV_prices.$KV.prices.%04d", 0},
		{rightsPutRow, "$KV.prices.%04d", 128},
	} {
		if !o.selectsRow(row.name) {
			continue
		}
		rates := make(map[string][]float64)
		// Each user goes first in every other round.
		for _, user := range slices.Repeat([]string{"listed", "holder", "holder", "listed"}, o.rounds)[:2*o.rounds] {
			rate, err := o.requestRate(s.addr, user, numbered(row.subjects, priceKeys), make([]byte, row.size))
			if err != nil {
				return nil, fmt.Errorf("%s: %w\n%s", row.name, err, s.logTail())
			}
			rates[user] = append(rates[user], rate)
		}
		cells = append(cells, roundsCell(row.name, "requests/s", rates["holder"], rates["listed"], "floor: ratio 0.95"))
	}
	return cells, nil
}

// startWithPrices starts a server with rightsScript and the bucket prices.
func startWithPrices(ctx context.Context, p program, dir string) (*server, error) {
	script := filepath.Join(dir, "rights.js")
	if err := os.WriteFile(script, []byte(rightsScript), 0o600); err != nil {
		return nil, err
	}
	p.streams = interval.of(p.name)
	p.more = fmt.Appendf(nil, `auth: [{ driver: userpass }, { script: %q }]`, script)
	s, err := startServer(ctx, p, dir)
	if err != nil {
		return nil, err
	}
	if err := createPrices(s.addr); err != nil {
		s.stop()
		return nil, err
	}
	return s, nil
}

func createPrices(addr address) error {
	nc, err := nats.Connect(addr.String(), nats.UserInfo(streamUser, benchPassword))
	if err != nil {
		return err
	}
	defer nc.Close()
	js, err := nc.JetStream()
	if err != nil {
		return err
	}
	bucket, err := js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "prices", Storage: nats.MemoryStorage})
	keys := numbered("%04d", priceKeys)
	for i := 0; i < len(keys) && err == nil; i++ {
		_, err = bucket.Put(keys[i], make([]byte, 128))
	}
	return err
}

// requestRate returns the responses per second of a client that sends requests on the subjects in turn. As with the
// stock clients, each request has a reply subject of its own.
func (o options) requestRate(addr address, user string, subjects []string, body []byte) (float64, error) {
	nc, err := nats.Connect(addr.String(), nats.UserInfo(user, benchPassword))
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	inbox := nc.NewInbox() + "."
	responses, err := nc.SubscribeSync(inbox + "*")
	if err != nil {
		return 0, err
	}
	began := time.Now()
	received := 0
	for sent := 0; received == 0 || time.Since(began) < o.timing.window; sent++ {
		if err := nc.PublishRequest(subjects[sent%len(subjects)], inbox+strconv.Itoa(sent), body); err != nil {
			return 0, err
		}
		if sent < pricesInFlight {
			continue
		}
		response, err := responses.NextMsg(time.Minute)
		if err != nil {
			return 0, fmt.Errorf("%w; the connection's last error is %v", err, nc.LastError())
		}
		if len(response.Data) == 0 || bytes.HasPrefix(response.Data, []byte(`{"error"`)) {
			return 0, fmt.Errorf("a request has failed: %v %s", response.Header, response.Data)
		}
		received++
	}
	return float64(received) / time.Since(began).Seconds(), nil
}
