package backend

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/trellismq/trellis/sdk/auth"
)

// JSONFields names the fields of a record that both drivers receive as JSON.
var JSONFields = []string{
	"publish", "subscribe", "allow_responses", "streams", "kv", "objects", "tags", "max_payload", "max_subscriptions",
}

// SetJSON sets one of JSONFields.
func (r *Record) SetJSON(field string, text []byte) (err error) {
	switch field {
	case "publish":
		r.Publish, err = parseSubjects(field, text)
	case "subscribe":
		r.Subscribe, err = parseSubjects(field, text)
	case "allow_responses":
		r.Responses, err = parseResponses(text)
	case "streams", "kv", "objects":
		err = r.addRights(auth.RightKind(field), text)
	case "tags":
		r.Tags, err = parseTags(text)
	case "max_payload":
		r.Limits.MaxPayload, err = parseLimit(field, text)
	case "max_subscriptions":
		r.Limits.MaxSubscriptions, err = parseLimit(field, text)
	default:
		err = fmt.Errorf("unknown field %q", field)
	}
	return err
}

func parseTags(text []byte) ([]string, error) {
	tags := parseList(text)
	isMalformed := func(tag string) bool { return tag == "" || strings.ContainsFunc(tag, unicode.IsControl) }
	switch {
	case tags == nil:
		return nil, errors.New(`tags must be a JSON list of strings, such as ["staff"] or []`)
	case slices.ContainsFunc(tags, isMalformed):
		return nil, errors.New("a tag is empty or null, or has a control character")
	case len(tags) == 0:
		return nil, nil
	}
	return tags, nil
}

// parseLimit reads a limit as a user JWT has it, where -1 sets none and 0 allows nothing. It returns the value for
// auth.Limits, where the two are swapped.
func parseLimit(field string, text []byte) (int64, error) {
	var limit *int32
	if json.Unmarshal(text, &limit) != nil || limit == nil || *limit < -1 {
		return 0, fmt.Errorf("%s must be an integer from 0 to 2147483647, or -1 for no limit", field)
	}
	switch *limit {
	case -1:
		return 0, nil
	case 0:
		return -1, nil
	}
	return int64(*limit), nil
}
