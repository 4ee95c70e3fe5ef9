package message

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/rejection"
)

const (
	firstErrorStatus = 400
	statusNotFound   = 404
	statusTimeout    = 408
	statusConflict   = 409
)

// refusal returns an error if a reply is a transform's rejection, or has only an error status. earlier is the number
// of replies to the same request before it.
func refusal(m *nats.Msg, earlier int) error {
	if len(m.Data) > 0 {
		return rejectionIn(m.Data)
	}
	status, _ := strconv.Atoi(m.Header.Get("Status")) // 0 if there is none
	endsBatch := earlier > 0 && (status == statusNotFound || status == statusTimeout || status == statusConflict)
	if status < firstErrorStatus || endsBatch {
		return nil
	}
	return fmt.Errorf("status %d %q", status, m.Header.Get("Description"))
}

// apiError is the error in a response of JetStream or the system account.
type apiError struct {
	Status      any    `json:"code"`     // a number, or a word in a response about deployments
	Code        int    `json:"err_code"` // only JetStream has one
	Description string `json:"description"`
}

// errorIn returns the zero value for any other body.
func errorIn(body []byte) apiError {
	var response struct {
		Error apiError `json:"error"`
	}
	_ = json.Unmarshal(body, &response) // any other body is an ordinary reply
	return response.Error
}

func rejectionIn(body []byte) error {
	r, ok := rejection.Parse(body)
	if !ok {
		return nil
	}
	return fmt.Errorf("%q", r.Error())
}

// reportedError returns the error that a reply of JetStream, the system account or a service reports, if any.
func reportedError(m *nats.Msg) error {
	code, text := m.Header.Get("Nats-Service-Error-Code"), m.Header.Get("Nats-Service-Error")
	e := errorIn(m.Data)
	number, _ := e.Status.(float64)
	word, _ := e.Status.(string)
	switch {
	case code != "" || text != "":
		return fmt.Errorf("service error %s %q", printable.Line(code), text)
	case e.Code != 0:
		return fmt.Errorf("JetStream error %d %q", e.Code, e.Description)
	case number >= firstErrorStatus || word != "":
		return fmt.Errorf("error %s %q", printable.Line(fmt.Sprint(e.Status)), e.Description)
	}
	return nil
}
