package httpapi

import (
	"net/http"
	"time"
)

// http2Writer gives deadlines the meaning that they have in HTTP/1: they fail only a write that is in progress. HTTP/2
// resets a stream when its write deadline passes, which would end every quiet event stream.
type http2Writer struct {
	http.ResponseWriter
	stream   *http.ResponseController
	deadline time.Time
}

func newHTTP2Writer(w http.ResponseWriter) *http2Writer {
	stream := http.NewResponseController(w)
	_ = stream.SetReadDeadline(time.Time{}) // a slow login must not end the body; reading it sets a new deadline
	return &http2Writer{ResponseWriter: w, stream: stream}
}

// Unwrap serves http.ResponseController.
func (w *http2Writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// SetWriteDeadline serves http.ResponseController.
func (w *http2Writer) SetWriteDeadline(deadline time.Time) error {
	w.deadline = deadline
	return nil
}

// FlushError serves http.ResponseController.
func (w *http2Writer) FlushError() error {
	w.arm()
	defer w.disarm()
	return w.stream.Flush()
}

func (w *http2Writer) Write(p []byte) (int, error) {
	w.arm()
	defer w.disarm()
	return w.ResponseWriter.Write(p)
}

// The deadlines of an HTTP/2 stream can always be set.
func (w *http2Writer) arm()    { _ = w.stream.SetWriteDeadline(w.deadline) }
func (w *http2Writer) disarm() { _ = w.stream.SetWriteDeadline(time.Time{}) }

// headWriter refuses the body of a response to HEAD, which ends an event stream after its headers.
type headWriter struct{ http.ResponseWriter }

// Unwrap serves http.ResponseController.
func (w headWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (headWriter) Write([]byte) (int, error) { return 0, http.ErrBodyNotAllowed }
