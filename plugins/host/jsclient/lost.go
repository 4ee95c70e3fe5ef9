package jsclient

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// lostFormats are the descriptions of a get that has met lost messages. The API has no error code for that.
var lostFormats = []string{
	"stream cannot be read: it is damaged from %d to %d",
	"stream cannot be read: messages are lost from %d to %d",
}

// LostRange returns the lost messages at which a get has failed. It returns zeros for any other error, such as
// that of messages which are only unavailable.
func LostRange(err error) (first, last uint64) {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return 0, 0
	}
	for _, format := range lostFormats {
		if _, err := fmt.Sscanf(e.Description, format, &first, &last); err == nil {
			return first, last
		}
	}
	return 0, 0
}
