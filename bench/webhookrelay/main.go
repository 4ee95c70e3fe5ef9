// Command webhookrelay is the least that posts the messages of a consumer on nats-server to a webhook. It signs each
// request, lets nats.go fetch ahead, and does not wait for its acknowledgements to be confirmed.
//
//	webhookrelay NATS_URL STREAM CONSUMER URL SECRET CONCURRENCY
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 7 {
		log.Fatal("usage: webhookrelay NATS_URL STREAM CONSUMER URL SECRET CONCURRENCY")
	}
	js := must(jetstream.New(must(nats.Connect(os.Args[1], nats.NoReconnect()))))
	consumer := must(js.Consumer(context.Background(), os.Args[2], os.Args[3]))
	signer := must(standardwebhooks.NewWebhook(os.Args[5]))
	concurrency := must(strconv.Atoi(os.Args[6]))
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: concurrency}, Timeout: 15 * time.Second}
	jobs := make(chan jetstream.Msg)
	for range concurrency {
		go func() {
			for m := range jobs {
				if err := post(client, signer, os.Args[4], m); err != nil {
					log.Fatal(err)
				}
			}
		}()
	}
	messages := must(consumer.Messages())
	for {
		jobs <- must(messages.Next())
	}
}

func post(client *http.Client, signer *standardwebhooks.Webhook, url string, m jetstream.Msg) error {
	id, now := fmt.Sprint("msg_", must(m.Metadata()).Sequence.Stream), time.Now()
	request := must(http.NewRequest(http.MethodPost, url, bytes.NewReader(m.Data())))
	request.Header.Set("Content-Type", "application/octet-stream")
	request.Header.Set("Webhook-Id", id)
	request.Header.Set("Webhook-Timestamp", strconv.FormatInt(now.Unix(), 10))
	request.Header.Set("Webhook-Signature", must(signer.Sign(id, now, m.Data())))
	response := must(client.Do(request))
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode/100 != 2 {
		return m.Nak()
	}
	return m.Ack()
}
