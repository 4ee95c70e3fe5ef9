package transfer

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

// omitting is a store that leaves the first record of each page out.
type omitting struct{ storage.Reader }

func (o omitting) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := o.Reader.Read(ctx, q, f)
	f.Records = f.Records[min(1, len(f.Records)):]
	return err
}

func TestBackupAndExportFailIfTheStoreOmitsRecords(t *testing.T) {
	t.Parallel()
	from := omitting{original(t).Store}
	_, backupErr := Backup(t.Context(), from, nil, io.Discard, nil)
	exportErr := storage.EachLog(t.Context(), from, func(l *storage.LogInfo) error {
		return Export(t.Context(), from, l, io.Discard, nil)
	})
	for _, err := range []error{backupErr, exportErr} {
		if err == nil || !strings.Contains(err.Error(), "has returned only") {
			t.Errorf("error %v", err)
		}
	}
}
