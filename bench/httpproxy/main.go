// Command httpproxy is the least that publishes over HTTP to nats-server. It has one NATS connection, checks no
// credentials, and answers 202 when the server has confirmed a flush.
//
//	httpproxy LISTEN NATS_URL
package main

import (
	"io"
	"log"
	"net/http"
	"os"

	"github.com/nats-io/nats.go"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: httpproxy LISTEN NATS_URL")
	}
	nc, err := nats.Connect(os.Args[2], nats.NoReconnect())
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("POST /v1/publish/{subject}", func(w http.ResponseWriter, r *http.Request) {
		if err := publish(nc, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}

func publish(nc *nats.Conn, r *http.Request) error {
	payload, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	if err := nc.Publish(r.PathValue("subject"), payload); err != nil {
		return err
	}
	return nc.Flush()
}
