package image

import (
	"bytes"

	"github.com/trellismq/trellis/sdk/storage"
)

// put stores a copy of a document.
func (im *Image) put(d *storage.Document) {
	if old := im.docs[string(d.Key)]; old != nil {
		// Readers and captures may refer to the old value, so it is not overwritten.
		im.keep(&storage.Document{Key: old.Key, Value: bytes.Clone(d.Value), Revision: d.Revision, Sum: d.Sum})
		return
	}
	im.keep(&storage.Document{Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Revision: d.Revision, Sum: d.Sum})
}

func (im *Image) keep(d *storage.Document) {
	im.docs[string(d.Key)] = d
	im.keys.insert(d)
}

func (im *Image) delete(key string) {
	delete(im.docs, key)
	im.keys.remove([]byte(key))
}

// Revision returns the revision of a document, or 0 if it does not exist.
func (im *Image) Revision(key []byte) uint64 {
	im.mu.RLock()
	defer im.mu.RUnlock()
	if d := im.docs[string(key)]; d != nil {
		return d.Revision
	}
	return 0
}

// Documents implements the method of storage.Store.
func (im *Image) Documents(from, to []byte, n int) ([]storage.Document, error) {
	im.mu.RLock()
	defer im.mu.RUnlock()
	var list []storage.Document
	var damaged error
	im.keys.from(from, func(d *storage.Document) bool {
		if len(list) >= n || to != nil && bytes.Compare(d.Key, to) >= 0 {
			return false
		}
		if !d.Intact() {
			damaged = &storage.DamageError{
				Key: bytes.Clone(d.Key), Bytes: uint64(len(d.Value)), Why: "checksum",
				Where: "document in memory", Acknowledged: true}
			return false
		}
		list = append(list, storage.Document{
			Key: bytes.Clone(d.Key), Value: bytes.Clone(d.Value), Revision: d.Revision, Sum: d.Sum,
		})
		return true
	})
	return list, damaged
}

// Logs implements the method of storage.Store.
func (im *Image) Logs(from storage.LogID, n int) []storage.LogInfo {
	im.mu.RLock()
	defer im.mu.RUnlock()
	var list []storage.LogInfo
	im.order.from(from, func(l *log) bool {
		if len(list) >= n {
			return false
		}
		list = append(list, l.info())
		return true
	})
	return list
}
