package api

import (
	"encoding/json"
	"errors"
	"fmt"
)

// ErrMalformedResponse means that a body is not the expected response of the API.
var ErrMalformedResponse = errors.New("malformed response of JetStream")

// Subject returns the subject of an operation, such as "STREAM.INFO.ORDERS", in a domain. An empty domain selects the
// JetStream of the connected server.
func Subject(domain, operation string) string {
	if domain == "" {
		return apiPrefix + "." + operation
	}
	return "$JS." + domain + ".API." + operation
}

// DecodeResponse decodes a response or a publish acknowledgement into a pointer to any type. It returns the [*Error]
// that the body holds, an error that wraps [ErrMalformedResponse], or nil.
func DecodeResponse(body []byte, into any) error {
	if err := json.Unmarshal(body, into); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformedResponse, err)
	}
	response, hasHead := into.(Answer)
	if !hasHead {
		return DecodeResponse(body, new(Response))
	}
	if refusal := response.Head().Error; refusal != nil {
		return refusal
	}
	return nil
}
