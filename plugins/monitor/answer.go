package monitor

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"sync"
)

// StatusError is a refusal that has an HTTP status of its own.
type StatusError struct {
	Status int
	Text   string
}

func (e *StatusError) Error() string { return e.Text }

// statusOf is the HTTP status of a refusal: whatever else is wrong is the
// question.
func statusOf(err error) int {
	var own *StatusError
	if errors.As(err, &own) {
		return own.Status
	}
	return http.StatusBadRequest
}

// callbackName is what the name of a function in a page may look like. Anything
// else could be a script of somebody else's.
var callbackName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z_$][0-9A-Za-z_$.]{0,127}$`)
})

var errCallback = &ParameterError{Text: "Error decoding callback: not a valid function name"}

// callbackOf is the function that the answer is to be passed to (JSONP), empty
// for plain JSON.
func callbackOf(q *query) (string, error) {
	name := q.text("callback")
	if name != "" && !callbackName().MatchString(name) {
		return "", errCallback
	}
	return name, nil
}

// statused is a document that answers with a status of its own.
type statused interface{ httpStatus() int }

// written is a document that encodes itself, faster than encoding/json would, once.
type written interface {
	writeJSON(w io.Writer, indent string) error
}

// respond sends a document, as JSON or as a call of the callback.
func respond(w http.ResponseWriter, document any, indent, callback string) {
	status := http.StatusOK
	if s, own := document.(statused); own {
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
	// An error is that of a reader who is gone: nobody is left to tell.
	if large, streams := document.(written); streams {
		w.WriteHeader(status)
		_ = enclose(w, callback, func() error { return large.writeJSON(w, indent) })
		return
	}
	text, err := encode(document, indent)
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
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

// enclose puts what write writes into a call of the callback, if there is one.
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

// refuse says what is wrong, as bare text that no browser takes for a page.
func refuse(w http.ResponseWriter, status int, err error) {
	header := w.Header()
	header.Del("Access-Control-Allow-Origin")
	header.Set("Content-Type", "text/plain; charset=utf-8")
	header.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, err.Error()) // the reader may be gone
}
