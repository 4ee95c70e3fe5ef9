package backend

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	objectStreamPrefix = "OBJ_"
	// maxDescription is the number of characters of an object's description that a list has.
	maxDescription = 500
	maxFileName    = 200
)

// objectInfo is the stored description of an object.
type objectInfo struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	NUID        string `json:"nuid"`
	Size        uint64 `json:"size"`
	Chunks      uint64 `json:"chunks"`
	Digest      string `json:"digest"`
	Deleted     bool   `json:"deleted"`
	Options     struct {
		Link *objectLink `json:"link"`
	} `json:"options"`
}

// objectLink points to an object, or without a name to a bucket.
type objectLink struct {
	Bucket string `json:"bucket"`
	Name   string `json:"name,omitempty"`
}

type objectRow struct {
	Seq         uint64      `json:"seq"`
	Time        time.Time   `json:"time"`
	Name        string      `json:"name"`
	Description string      `json:"description,omitempty"`
	Size        uint64      `json:"size"`
	Link        *objectLink `json:"link,omitempty"`
}

// decodeObject returns nil for a deleted object, and for a message that describes none.
func decodeObject(m *api.StoredMsg) *objectInfo {
	var info objectInfo
	if m == nil || json.Unmarshal(m.Data, &info) != nil || info.Deleted || info.Name == "" {
		return nil
	}
	link := info.Options.Link
	if len(info.Name) > maxSubject || link != nil && len(link.Bucket)+len(link.Name) > maxName+maxSubject {
		return nil
	}
	return &info
}

func listObjects(r *request) (any, error) {
	bucket, search := r.name("bucket"), r.text("search")
	q := r.scan("$O." + bucket + ".M.>")
	return scanStream(r, objectStreamPrefix+bucket, q, func(m *api.StoredMsg) (*objectRow, error) {
		info := decodeObject(m)
		if info == nil || !containsFold(info.Name, search) {
			return nil, nil
		}
		return &objectRow{
			Seq: m.Seq, Time: m.Time, Name: info.Name, Size: info.Size, Link: info.Options.Link,
			Description: fmt.Sprintf("%.*s", maxDescription, info.Description),
		}, nil
	})
}

// object is an object that can be read.
type object struct {
	*objectInfo
	stream *browse.Stream
	bucket string
}

func openObject(r *request, bucket, name string) (*object, error) {
	s, err := openStream(r, objectStreamPrefix+bucket)
	if err != nil {
		return nil, err
	}
	subject := "$O." + bucket + ".M." + base64.URLEncoding.EncodeToString([]byte(name))
	m, err := s.Get(r, api.MsgGetRequest{LastFor: subject})
	if err != nil {
		return nil, err
	}
	info := decodeObject(m)
	if info == nil {
		return nil, failure(http.StatusNotFound, "bucket %q has no object %.200q", bucket, name)
	}
	return &object{info, s, bucket}, nil
}

// openNamedObject opens the object that the parameters name, or the one that it links to.
func openNamedObject(r *request) (*object, error) {
	o, err := openObject(r, r.name("bucket"), r.text("name"))
	if err == nil && o.Options.Link != nil {
		return openObject(r, o.Options.Link.Bucket, o.Options.Link.Name)
	}
	return o, err
}

// describeObject lets the page show why a download would fail, which a browser does not.
func describeObject(r *request) (any, error) {
	o, err := openNamedObject(r)
	if err != nil {
		return nil, err
	}
	return objectRow{Name: o.Name, Size: o.Size}, nil
}

// downloadObject sends one chunk at a time, so its memory does not depend on the object or on the browser's speed.
func downloadObject(w http.ResponseWriter, r *request) error {
	if err := r.beginTransfer(); err != nil {
		return err
	}
	defer r.transfers.release()
	o, err := openNamedObject(r)
	if err != nil {
		return err
	}
	started := false
	err = o.read(r, func(chunk []byte) error {
		if !started {
			attach(w.Header(), r.text("name"), o.Size)
			started = true
		}
		_, err := timedWriter{w}.Write(chunk)
		return err
	})
	if err != nil && started {
		panic(http.ErrAbortHandler) // the browser then discards the file
	}
	return err
}

// read passes the chunks to write. It holds the last one back until the size and the digest are verified.
func (o *object) read(r *request, write func([]byte) error) error {
	request := api.MsgGetRequest{Seq: 1, NextFor: "$O." + o.bucket + ".C." + o.NUID}
	sum, size := sha256.New(), uint64(0)
	var last []byte
	for i := range o.Chunks {
		m, err := o.stream.Get(r, request)
		if err != nil {
			return err
		}
		if m == nil {
			return failure(http.StatusConflict, "chunk %d of the object is missing; it may have been replaced", i+1)
		}
		if i > 0 {
			if err := write(last); err != nil {
				return err
			}
		}
		last = m.Data
		request.Seq = m.Seq + 1
		size += uint64(len(last))
		sum.Write(last)
		if size >= o.Size {
			break
		}
	}
	digest := "SHA-256=" + base64.RawURLEncoding.EncodeToString(sum.Sum(nil))
	if size != o.Size || o.Digest != "" && strings.TrimRight(o.Digest, "=") != digest {
		return failure(http.StatusConflict, "the object does not match its size and digest")
	}
	return write(last)
}

// attach makes a response a download that no browser displays.
func attach(h http.Header, name string, size uint64) {
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Length", strconv.FormatUint(size, 10))
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": fileName(name)}))
}

// fileName replaces what could be taken for a path, or could disguise the file's extension.
func fileName(name string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || strings.ContainsRune(`/\:*?"<>|`, r) {
			return '_'
		}
		return r
	}, fmt.Sprintf("%.*s", maxFileName, name))
}
