package message

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
)

const (
	firstErrorStatus = 400
	statusNotFound   = 404
	statusTimeout    = 408
	statusConflict   = 409

	// codeStoreFailed is the JetStream error that carries a transform's rejection.
	codeStoreFailed = 10077
)

// refusal returns an error if a reply is a transform's rejection, or has only an error status. earlier is the number
// of replies to the same request before it.
func refusal(m *nats.Msg, earlier int) error {
	if len(m.Data) > 0 {
		return rejection(m.Data)
	}
	status, _ := strconv.Atoi(m.Header.Get("Status")) // 0 if there is none
	endsBatch := earlier > 0 && (status == statusNotFound || status == statusTimeout || status == statusConflict)
	if status < firstErrorStatus || endsBatch {
		return nil
	}
	return fmt.Errorf("status %d %q", status, m.Header.Get("Description"))
}

func rejection(body []byte) error {
	var response struct {
		Error struct {
			Code        int    `json:"err_code"`
			Description string `json:"description"`
		} `json:"error"`
	}
	_ = json.Unmarshal(body, &response) // any other body is an ordinary reply
	if response.Error.Code != codeStoreFailed || !strings.HasPrefix(response.Error.Description, "rejected by ") {
		return nil
	}
	return fmt.Errorf("%q", response.Error.Description)
}
