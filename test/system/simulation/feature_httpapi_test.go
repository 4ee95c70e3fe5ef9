//go:build simulation

package simulation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var _ = register(&features, feature{
	name: "http api", share: 0.15, start: startHTTPAPI,
	covers: []string{"module httpapi"},
	config: func(_ *world, c *configuration) { c.modules = append(c.modules, `httpapi { listen: "NAME:8080" }`) },
})

// startHTTPAPI adds a stream whose publisher posts each message to any server, until one acknowledges it.
func startHTTPAPI(w *world, d dice) {
	st := w.addStream(d, jetstream.StreamConfig{Name: "WEB"})
	st.startReplays(d)
	client := w.network.Host(clientHost).HTTPClient()
	client.Timeout = requestTimeout
	w.repeat("posts", poll, 2*time.Second, func(d dice) {
		m := st.newMessage(d)
		post := func() error { return st.post(client, pick(d, w.servers...), m) }
		w.await("the post of "+m.ID, st.unlessForfeited(post))
	})
	for _, s := range w.servers {
		w.finally("a post to "+s.name, st.unlessForfeited(func() error { return st.post(client, s, st.newMessage(d)) }))
	}
}

func (st *stream) post(client *http.Client, s *server, m message) error {
	defer st.w.activity("post")()
	url := fmt.Sprintf("http://%s:8080/v1/store/%s.%s", s, st.name, m.Key)
	request, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(m.payload()))
	must(err)
	request.SetBasicAuth("app", "app")
	request.Header.Set("Idempotency-Key", m.ID)
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", s, response.Status)
	}
	var ack struct{ Seq uint64 }
	if err := json.NewDecoder(response.Body).Decode(&ack); err != nil {
		return err
	}
	st.acknowledged(m, ack.Seq)
	return nil
}
