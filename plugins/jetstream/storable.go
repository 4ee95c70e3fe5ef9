package jetstream

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkStorable returns an error if no store can hold a stream's or consumer's configuration. It is cheap, so it comes
// before checks whose cost grows with the size. The engine checks the exact limits of the stream's store.
func checkStorable(config any) error {
	text, err := json.Marshal(config)
	var member *json.MarshalerError
	if errors.As(err, &member) {
		err = member.Err
	}
	if err != nil { // a time whose year or zone RFC 3339 cannot express
		return fmt.Errorf("%w: %w", engine.ErrOutOfRange, err)
	}
	if size := base64.StdEncoding.EncodedLen(len(text)); size > storage.MaxDocument {
		return fmt.Errorf("%w: the configuration takes %d bytes in the store, the maximum is %d",
			engine.ErrOutOfRange, size, storage.MaxDocument)
	}
	return nil
}
