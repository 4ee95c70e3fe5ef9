package tieredtest

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/objects/s3"
	"github.com/trellismq/trellis/storage-drivers/tiered"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
)

// UploadUnindexed wraps the file store of a stopped server, and uploads its messages without an engine. A small stream
// then has no checkpoint, so that a start must download them.
func UploadUnindexed(t *testing.T, dir, endpoint string) {
	t.Helper()
	driver := tiered.New([]storage.Driver{file.Driver{}}, s3.Driver{})
	settings, err := conformance.Settings(t, driver.Describe().Options, fmt.Sprintf(`{"keep_local": 1,
		"object_size": "1KB", "local": {"driver": "file", "dir": %q}, "objects": {"driver": "s3", %s}}`,
		dir, s3test.Settings(endpoint)))
	if err != nil {
		t.Fatal(err)
	}
	store, opening, err := driver.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if _, err := store.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	poll.Until(t, func() error {
		if records, _ := opening.Remote.Held(); records == 0 {
			return errors.New("nothing is uploaded")
		}
		return nil
	})
}
