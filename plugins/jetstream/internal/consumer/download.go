package consumer

import (
	"errors"
	"time"
)

// downloadSlice is how long a consumer waits for an object store before it serves its requests and timers again.
const downloadSlice = 100 * time.Millisecond

// errDownloading ends a fetch whose messages are still on their way from an object store.
var errDownloading = errors.New("the messages are being downloaded")

// awaitDownload is the download hook of a consumer's fetches. Other consumers can use its buffer meanwhile.
func (c *Consumer) awaitDownload(ready <-chan struct{}) error {
	c.buffer.Release()
	timer := time.NewTimer(downloadSlice)
	defer timer.Stop()
	select {
	case <-ready:
		if c.buffer.Acquire() != nil {
			return errDownloading
		}
		return nil
	case <-timer.C:
		return errDownloading
	}
}
