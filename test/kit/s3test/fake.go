package s3test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// The bucket and the credentials of both services.
const (
	Bucket    = "trellis"
	AccessKey = "test-access"
	SecretKey = "test-secret-key"
)

// Settings returns the members of the s3 driver's block for a service. They are valid JSON as well.
func Settings(url string) string {
	return fmt.Sprintf(`"endpoint": %q, "bucket": %q, "access_key": %q, "secret_key": %q`,
		url, Bucket, AccessKey, SecretKey)
}

// Fault handles a request in place of the service, which it may call.
type Fault func(w http.ResponseWriter, r *http.Request, service http.Handler)

// Fake serves one bucket from memory. It checks the access key and the checksums of uploads, but no signatures.
type Fake struct {
	URL string

	mu      sync.Mutex
	objects map[string][]byte
	fault   Fault
}

// NewFake starts a service that ends with the test.
func NewFake(tb testing.TB) *Fake {
	f := &Fake{objects: make(map[string][]byte)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f.mu.Lock()
		fault := f.fault
		f.mu.Unlock()
		if fault == nil {
			f.serve(w, r)
		} else {
			fault(w, r, http.HandlerFunc(f.serve))
		}
	}))
	f.URL = server.URL
	tb.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return f
}

// Fail passes later requests to a fault, or to the service again if that is nil.
func (f *Fake) Fail(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault = fault
}

// Objects returns the objects by key.
func (f *Fake) Objects() map[string][]byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.objects)
}

// Set replaces an object, or deletes it if data is nil.
func (f *Fake) Set(key string, data []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.objects[key] = data
	if data == nil {
		delete(f.objects, key)
	}
}

func (f *Fake) serve(w http.ResponseWriter, r *http.Request) {
	key, inBucket := strings.CutPrefix(r.URL.Path, "/"+Bucket+"/")
	f.mu.Lock()
	data, found := f.objects[key]
	f.mu.Unlock()
	var offset int
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d", &offset) // 0 without a range
	switch {
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+AccessKey+"/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId")
	case !inBucket:
		refuse(w, http.StatusNotFound, "NoSuchBucket")
	case r.URL.Query().Has("location"):
		fmt.Fprint(w, "<LocationConstraint></LocationConstraint>")
	case r.Method == http.MethodPut:
		body, err := io.ReadAll(r.Body)
		if err != nil || fmt.Sprintf("%x", sha256.Sum256(body)) != r.Header.Get("X-Amz-Content-Sha256") {
			refuse(w, http.StatusBadRequest, "XAmzContentSHA256Mismatch")
			return
		}
		f.Set(key, body)
	case r.Method == http.MethodDelete:
		f.Set(key, nil)
		w.WriteHeader(http.StatusNoContent)
	case !found:
		refuse(w, http.StatusNotFound, "NoSuchKey")
	case offset >= len(data):
		refuse(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	default:
		http.ServeContent(w, r, "", time.Now(), bytes.NewReader(data))
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>the fake refuses</Message></Error>", code)
}

// Throttle is a [Fault] that asks the client to slow down.
func Throttle(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
	refuse(w, http.StatusServiceUnavailable, "SlowDown")
}

// Disconnect is a [Fault] that closes the connection.
func Disconnect(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

// Hang is a [Fault] that never answers.
func Hang(_ http.ResponseWriter, r *http.Request, _ http.Handler) {
	_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice that the client has left
	<-r.Context().Done()
}
