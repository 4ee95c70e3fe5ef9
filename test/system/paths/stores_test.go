//go:build integration

package paths

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// These are the rows of buckets, object stores and snapshots.

func storePaths(p place) map[string]path {
	ownSubjects := crossing("the subjects of a bucket are not exported")
	putKey, putChunk := onPrefix(p, "$KV.%s."), onPrefix(p, "$O.%s.C.")
	return map[string]path{
		"key-value in":  {send: putKey, receive: watching(p), exempt: ownSubjects},
		"key-value out": {send: putKey, receive: watching(p), out: true, exempt: all(outbound, ownSubjects)},
		"object in":     {send: putChunk, receive: downloading(p), exempt: ownSubjects},
		"object out":    {send: putChunk, receive: downloading(p), out: true, exempt: all(outbound, ownSubjects)},
		"snapshot out": {
			send: natsPublisher(p.dial), receive: fromStream(p, restored), out: true,
			exempt: all(outbound, exemptions{permission: "who may take snapshots is the account's administrator"}),
		},
	}
}

// onPrefix publishes the name after a prefix, whose format takes the cell's bucket.
func onPrefix(p place, format string) sender {
	return func(c cell, user, name, payload string) {
		sendRaw(c, p.dial, user, wire.Pub(fmt.Sprintf(format, c.id)+name, payload))
	}
}

func watching(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		js := must(jetstream.New(connect(c, p.url(user), user)))(c)
		config := jetstream.KeyValueConfig{Bucket: c.id, Storage: jetstream.MemoryStorage, History: 2}
		bucket := must(js.CreateKeyValue(c.Context(), config))(c)
		watcher := must(bucket.WatchAll(c.Context(), jetstream.UpdatesOnly()))(c)
		return func() string {
			entry := natsgo.Await(c.T, "a value", watcher.Updates())
			if entry.Key() == "_withheld" { // it stands for the first denied key, and has no value
				entry = natsgo.Await(c.T, "a value", watcher.Updates())
			}
			return string(entry.Value())
		}
	}
}

// downloading reads the object that consists of the first chunk. Its digest is that of the chunk as a get shows it.
func downloading(p place) receiver {
	return func(c cell, user string, _ ...string) func() string {
		nc := connect(c, p.url(user), user)
		js := must(jetstream.New(nc))(c)
		config := jetstream.ObjectStoreConfig{Bucket: c.id, Storage: jetstream.MemoryStorage}
		objects := must(js.CreateObjectStore(c.Context(), config))(c)
		return func() string {
			chunk := stream{Stream: must(js.Stream(c.Context(), "OBJ_"+c.id))(c)}.first(c)
			digest := sha256.Sum256(chunk.Data)
			info := jetstream.ObjectInfo{
				Name: "o", Bucket: c.id, NUID: chunk.Subject[len("$O."+c.id+".C."):],
				Size: uint64(len(chunk.Data)), Chunks: 1,
				Digest: "SHA-256=" + base64.URLEncoding.EncodeToString(digest[:]),
			}
			subject := "$O." + c.id + ".M." + base64.URLEncoding.EncodeToString([]byte(info.Name))
			must(js.Publish(c.Context(), subject, must(json.Marshal(info))(c)))(c)
			return must(objects.GetString(c.Context(), info.Name))(c)
		}
	}
}

// restored reads a stream after replacing it with its snapshot, so no transform may have run on the way.
func restored(c cell, s stream) func() string {
	call := func(subject string, body []byte) []byte {
		response := must(s.nc.Request(subject, body, patience))(c)
		var failure struct{ Error *jetstream.APIError }
		if json.Unmarshal(response.Data, &failure) == nil && failure.Error != nil {
			c.Fatalf("%s: %v", subject, failure.Error)
		}
		return response.Data
	}
	return func() string {
		s.first(c)
		chunks := natsgo.Subscribe(c.T, s.nc, s.nc.NewInbox())
		request := fmt.Appendf(nil, `{"deliver_subject": %q}`, chunks.Subject)
		description := call("$JS.API.STREAM.SNAPSHOT."+c.id, request)
		var archive []byte
		for m := must(chunks.NextMsg(patience))(c); len(m.Data) > 0; m = must(chunks.NextMsg(patience))(c) {
			archive = append(archive, m.Data...)
			_ = m.Respond(nil) // not every chunk asks for that
		}
		call("$JS.API.STREAM.DELETE."+c.id, nil)
		var original struct {
			Config json.RawMessage `json:"config"`
			State  json.RawMessage `json:"state"`
		}
		c.must(json.Unmarshal(description, &original))
		var restore struct {
			Subject string `json:"deliver_subject"`
		}
		c.must(json.Unmarshal(call("$JS.API.STREAM.RESTORE."+c.id, must(json.Marshal(original))(c)), &restore))
		for chunk := range slices.Chunk(archive, maxPayload) {
			call(restore.Subject, chunk)
		}
		call(restore.Subject, nil)
		return pull(c, s)()
	}
}
