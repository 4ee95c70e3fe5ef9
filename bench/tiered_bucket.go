package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// bucketLatency delays every answer of the bench's object store.
const bucketLatency = 20 * time.Millisecond

// An objectStore is as much of S3 as the tiered driver uses. It keeps objects in memory, and checks nothing.
type objectStore struct {
	server *http.Server
	url    string
	puts   atomic.Int64
	// discards makes it forget large objects once they are read back. A real one takes none of this machine's memory.
	discards bool
	objects  sync.Map // []byte by path
}

func startObjectStore(discards bool) (*objectStore, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	b := &objectStore{url: "http://" + listener.Addr().String(), discards: discards}
	b.server = &http.Server{Handler: b}
	go func() { _ = b.server.Serve(listener) }() // it ends with close
	return b, nil
}

func (b *objectStore) close() { _ = b.server.Close() } // nothing is left to save

func (b *objectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(bucketLatency)
	stored, found := b.objects.Load(r.URL.Path)
	switch {
	case r.Method == http.MethodPut:
		b.puts.Add(1)
		if err := b.put(r); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	case r.Method == http.MethodDelete:
		b.objects.Delete(r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	case !found:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "<Error><Code>NoSuchKey</Code></Error>")
	default:
		const large = 256 << 10
		content := bytes.NewReader(stored.([]byte))
		http.ServeContent(w, r, "", time.Now(), content)
		if b.discards && content.Size() > large && content.Len() == 0 {
			b.objects.Delete(r.URL.Path)
		}
	}
}

func (b *objectStore) put(r *http.Request) error {
	data := make([]byte, max(r.ContentLength, 0))
	_, err := io.ReadFull(r.Body, data)
	if err == nil {
		b.objects.Store(r.URL.Path, data)
	}
	return err
}
