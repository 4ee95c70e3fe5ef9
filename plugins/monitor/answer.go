package monitor

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"sync"
)

// StatusError is an error with an HTTP status.
type StatusError struct {
	Status int
	Text   string
}

func (e *StatusError) Error() string { return e.Text }

// statusOf returns the HTTP status of an error. The default is 400.
func statusOf(err error) int {
	if own, ok := errors.AsType[*StatusError](err); ok {
		return own.Status
	}
	return http.StatusBadRequest
}

// callbackName matches a valid JSONP callback. Anything else could inject a script.
var callbackName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z_$][0-9A-Za-z_$.]{0,127}$`)
})

var errCallback = &ParameterError{Text: "Error decoding callback: not a valid function name"}

// callbackOf returns the JSONP callback, or "" for plain JSON.
func callbackOf(q *query) (string, error) {
	name := q.text("callback")
	if name != "" && !callbackName().MatchString(name) {
		return "", errCallback
	}
	return name, nil
}

// statusDocument is a document with its own HTTP status.
type statusDocument interface{ httpStatus() int }

// selfEncoder is a document that encodes itself, faster than encoding/json would. It can be written only once.
type selfEncoder interface {
	writeJSON(w io.Writer, indent string) error
}

// respond sends a document, as JSON or as a call of the callback.
func respond(w http.ResponseWriter, document any, indent, callback string) {
	status := http.StatusOK
	if s, own := document.(statusDocument); own {
		status = s.httpStatus()
	}
	header := w.Header()
	if callback == "" {
		header.Set("Content-Type", "application/json")
		header.Set("Access-Control-Allow-Origin", "*")
	} else {
		header.Set("Content-Type", "application/javascript")
		header.Set("X-Content-Type-Options", "nosniff")
	}
	// A write error means that the client has disconnected.
	if large, streams := document.(selfEncoder); streams {
		w.WriteHeader(status)
		_ = enclose(w, callback, func() error { return large.writeJSON(w, indent) })
		return
	}
	text, err := encode(document, indent)
	if err != nil {
		writeError(w, http.StatusInternalServerError, err)
		return
	}
	w.WriteHeader(status)
	_ = enclose(w, callback, func() error {
		_, err := w.Write(text)
		return err
	})
}

func encode(document any, indent string) ([]byte, error) {
	if indent == "" {
		return json.Marshal(document)
	}
	return json.MarshalIndent(document, "", indent)
}

// enclose wraps the output of write in a call of the callback, if there is one.
func enclose(w io.Writer, callback string, write func() error) error {
	if callback == "" {
		return write()
	}
	if _, err := io.WriteString(w, callback+"("); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	_, err := io.WriteString(w, ")")
	return err
}

// writeError sends an error as plain text that browsers do not render as HTML.
func writeError(w http.ResponseWriter, status int, err error) {
	header := w.Header()
	header.Del("Access-Control-Allow-Origin")
	header.Set("Content-Type", "text/plain; charset=utf-8")
	header.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, err.Error()) // the client may have disconnected
}
