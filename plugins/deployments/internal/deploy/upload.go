package deploy

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/plugins/deployments/api"
)

const (
	// maxUploads limits the uploads of one account that a server holds.
	maxUploads = 8
	// uploadTime is how long an upload is kept after its last chunk.
	uploadTime = time.Minute
)

// uploads holds the modules that clients are sending, by the ID of their connection.
type uploads struct {
	connected func(id uint64) bool

	mu  sync.Mutex
	all map[uint64]*upload
}

type upload struct {
	account string
	size    int64
	data    []byte
	expiry  *time.Timer
}

// parseUpload returns the numbers in the subject of a chunk.
func parseUpload(subject string) (size, offset int64, err error) {
	sizeText, offsetText, _ := strings.Cut(strings.TrimPrefix(subject, api.UploadPrefix), ".")
	size, sizeErr := strconv.ParseInt(sizeText, 10, 64)
	offset, offsetErr := strconv.ParseInt(offsetText, 10, 64)
	if sizeErr != nil || offsetErr != nil || size < 0 || offset < 0 || offset > size {
		return 0, 0, invalid("%.100q is not the subject of a module's chunk", subject)
	}
	return size, offset, nil
}

// add appends a chunk to a connection's upload.
func (u *uploads) add(from *requester, size, offset int64, chunk []byte) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if offset == 0 {
		if err := u.beginLocked(from, size); err != nil {
			return err
		}
	}
	current := u.all[from.connection]
	if current == nil || current.size != size || int64(len(current.data)) != offset || offset+int64(len(chunk)) > size {
		u.takeLocked(from.connection)
		return invalid("the upload of the module was interrupted; deploy it again")
	}
	current.data = append(current.data, chunk...)
	current.expiry.Reset(uploadTime)
	return nil
}

func (u *uploads) beginLocked(from *requester, size int64) error {
	u.takeLocked(from.connection)
	count := 0
	for id, other := range u.all {
		if !u.connected(id) {
			u.takeLocked(id)
		} else if other.account == from.Account {
			count++
		}
	}
	if count >= maxUploads {
		return &api.Error{Code: api.Conflict, Description: "too many modules of the account are being uploaded"}
	}
	fresh := &upload{account: from.Account, size: size}
	fresh.expiry = time.AfterFunc(uploadTime, func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.all[from.connection] == fresh {
			u.takeLocked(from.connection)
		}
	})
	if u.all == nil {
		u.all = make(map[uint64]*upload)
	}
	u.all[from.connection] = fresh
	return nil
}

// take removes a connection's upload, and returns the module if it is complete and not empty.
func (u *uploads) take(connection uint64) []byte {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.takeLocked(connection)
}

func (u *uploads) takeLocked(connection uint64) []byte {
	current := u.all[connection]
	if current == nil {
		return nil
	}
	current.expiry.Stop()
	delete(u.all, connection)
	if int64(len(current.data)) != current.size {
		return nil
	}
	return current.data
}
