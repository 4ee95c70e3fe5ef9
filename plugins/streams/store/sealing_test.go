package store

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
)

// openWith opens the disk with a key, closes it afterwards, and lets somebody use it meanwhile.
func openWith(t *testing.T, d *disk, m *seal.Master, use func(u *user)) {
	t.Helper()
	s := openFake(t, d, Options{Master: m})
	use(newUser(t, s, 1))
	if _, err := s.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func put(key, value string, revision uint64) storage.Op {
	return storage.Op{Kind: storage.Put, Document: storage.Document{Key: []byte(key), Value: []byte(value), Revision: revision}}
}

// What a sealed store is given comes back from it, and nothing of it is on the disk; keys can be exchanged.
func TestSealed(t *testing.T) {
	for name, cipher := range map[string]seal.Cipher{"aes": seal.AES, "chachapoly": seal.ChaCha} {
		t.Run(name, func(t *testing.T) {
			d := newDisk()
			first := &seal.Master{Key: []byte("first secret"), Cipher: cipher}
			openWith(t, d, first, func(u *user) {
				u.must(storage.Op{Kind: storage.Create, Label: "a label"})
				u.must(appends(1, "payload one"), put("config/b", "value b", 1), put("config/a", "value a", 1), put("other", "x", 1))
				u.must(appends(2, ""))
				u.must(put("config/a", "value a2", 2))
				checkSealed(u, []string{"payload one", ""})
			})
			nothingPlain(t, d, "orders", "head", "payload", "label", "config", "value")
			second := &seal.Master{Key: []byte("second secret"), Previous: [][]byte{first.Key}, Cipher: seal.ChaCha}
			openWith(t, d, second, func(u *user) {
				u.must(appends(3, "payload three"))
				checkSealed(u, []string{"payload one", "", "payload three"})
			})
			openWith(t, d, &seal.Master{Key: second.Key, Cipher: cipher}, func(u *user) {
				checkSealed(u, []string{"payload one", "", "payload three"})
			})
			for name, m := range map[string]*seal.Master{"the key before": first, "a wrong key": {Key: []byte("wrong"), Cipher: cipher}} {
				if _, err := Open(t.Context(), Options{Name: "main", Driver: driver{d}, Master: m}); !errors.Is(err, seal.ErrKey) {
					t.Errorf("opened with %s: %v", name, err)
				}
			}
			if _, err := Open(t.Context(), Options{Name: "main", Driver: driver{d}}); !errors.Is(err, ErrSealed) {
				t.Errorf("opened without a key: %v", err)
			}
		})
	}
}

// checkSealed reads everything.
func checkSealed(u *user, texts []string) {
	u.Helper()
	if got := u.texts(); !slices.Equal(got, texts) {
		u.Errorf("the log has %q, want %q", got, texts)
	}
	lists := []struct{ from, to, want string }{
		{"", "", "config/a=value a2 config/b=value b other=x"},
		{"config/", "config0", "config/a=value a2 config/b=value b"},
		{"config/b", "config/b\x00", "config/b=value b"},
		{"config/c", "config/c\x00", ""},
	}
	for _, l := range lists {
		var to []byte
		if l.to != "" {
			to = []byte(l.to)
		}
		documents, err := u.session.Documents(u.Context(), []byte(l.from), to, 100)
		if err != nil {
			u.Fatal(err)
		}
		var got []string
		for _, d := range documents {
			if !d.Intact() {
				u.Errorf("document %q has a wrong sum", d.Key)
			}
			got = append(got, string(d.Key)+"="+string(d.Value))
		}
		if strings.Join(got, " ") != l.want {
			u.Errorf("documents from %q to %q: %q, want %q", l.from, l.to, got, l.want)
		}
	}
	var f storage.Frame
	if err := u.session.Read(u.Context(), &storage.Query{Log: u.log, Fields: storage.Subject, MaxRecords: 1}, &f); err != nil {
		u.Fatal(err)
	}
	if r := f.Records[0]; string(r.Subject) != "orders.new" || r.Header != nil || r.Payload != nil {
		u.Errorf("fields that were not wanted: %+v", r)
	}
}

// nothingPlain looks at what is on the disk.
func nothingPlain(t *testing.T, d *disk, words ...string) {
	t.Helper()
	var all bytes.Buffer
	for _, l := range d.model.Logs {
		all.WriteString(l.Label)
		for _, r := range l.Records {
			all.Write(bytes.Join([][]byte{r.Subject, r.Header, r.Payload}, nil))
		}
	}
	for _, doc := range d.model.Documents {
		if !bytes.Equal(doc.Key, envelopeKey) {
			all.Write(doc.Key)
		}
		all.Write(doc.Value)
	}
	for _, word := range words {
		if bytes.Contains(all.Bytes(), []byte(word)) {
			t.Errorf("%q can be read on the disk", word)
		}
	}
}

// Sealed bytes in another place are not what was sealed there.
func TestSealedBytesCannotBeMoved(t *testing.T) {
	moves := map[string]func(d *disk, log storage.LogID){
		"payloads exchanged": func(d *disk, log storage.LogID) {
			r := d.model.Logs[log].Records
			r[0].Payload, r[1].Payload = r[1].Payload, r[0].Payload
		},
		"another time": func(d *disk, log storage.LogID) { d.model.Logs[log].Records[0].Time++ },
		"a bit":        func(d *disk, log storage.LogID) { d.model.Logs[log].Records[0].Payload[40] ^= 4 },
		"cut short": func(d *disk, log storage.LogID) {
			r := &d.model.Logs[log].Records[0]
			r.Payload = r.Payload[:2]
		},
		"another generation": func(d *disk, log storage.LogID) { d.model.Logs[log].Records[0].Payload[1] = 9 },
	}
	for name, move := range moves {
		t.Run(name, func(t *testing.T) {
			d := newDisk()
			u := newUser(t, openFake(t, d, Options{Master: &seal.Master{Key: []byte("k"), Cipher: seal.AES}}), 1)
			u.must(create)
			u.must(appends(1, "one"), appends(2, "two"))
			move(d, u.log)
			r := &d.model.Logs[u.log].Records[0]
			r.Sum = storage.RecordSum(r) // whoever forges knows how
			var damage *storage.DamageError
			var f storage.Frame
			if err := u.session.Read(t.Context(), &storage.Query{Log: u.log, Fields: storage.Subject}, &f); !errors.As(err, &damage) {
				t.Errorf("read %d records: %v", len(f.Records), err)
			}
		})
	}
}

// A key for a store that has been written without one would leave half of it open.
func TestUnsealedStoreIsNotSealed(t *testing.T) {
	d := newDisk()
	openWith(t, d, nil, func(u *user) { u.must(create) })
	_, err := Open(t.Context(), Options{Name: "main", Driver: driver{d}, Master: &seal.Master{Key: []byte("k"), Cipher: seal.AES}})
	if !errors.Is(err, ErrNotSealed) {
		t.Error(err)
	}
}
