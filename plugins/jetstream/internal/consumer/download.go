package consumer

import (
	"errors"
	"time"
)

// downloadSlice is how long a consumer waits for an object store before it serves its requests and timers again.
const downloadSlice = 100 * time.Millisecond

// errDownloading ends a fetch whose messages are still on their way from an object store.
var errDownloading = errors.New("the messages are being downloaded")

// awaitDownload is the remotewait.Hook of a consumer's fetches.
func awaitDownload(ready <-chan struct{}) error {
	timer := time.NewTimer(downloadSlice)
	defer timer.Stop()
	select {
	case <-ready:
		return nil
	case <-timer.C:
		return errDownloading
	}
}
