package document

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Decode decodes a document written by this version or an earlier one. An unknown field is an error, because ignoring
// it would silently turn off a feature of a later version.
func Decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax):
		return fmt.Errorf("decoding error: %w", err)
	case err != nil:
		return fmt.Errorf("unsupported - config error: %w", err)
	}
	return nil
}

// CheckLevel returns an error if the metadata of a configuration requires a later API level than this server has.
func CheckLevel(metadata map[string]string) error {
	if level, err := strconv.Atoi(metadata[api.RequiredLevelKey]); err == nil && level > api.Level {
		return fmt.Errorf("unsupported - required API level: %d, current API level: %d", level, api.Level)
	}
	return nil
}

// CheckStorable returns an error if no store can hold a configuration. It is cheap, so call it before checks whose
// cost grows with the size. The engine checks the exact limits of the stream's store.
func CheckStorable(config any) error {
	text, err := json.Marshal(config)
	if member, ok := errors.AsType[*json.MarshalerError](err); ok {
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
