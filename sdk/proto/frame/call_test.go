package frame_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/storage"
)

// filler gives every member of a value something of its own, so that what is forgotten on the way is noticed.
type filler struct{ next int }

func (f *filler) fill(t *testing.T, v reflect.Value) {
	f.next++
	if v.Type() == reflect.TypeFor[storage.Remote]() {
		return // it stays in the process
	}
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Unix(int64(f.next), 5).UTC()))
		return
	case netip.AddrPort:
		v.Set(reflect.ValueOf(netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(f.next))))
		return
	case []*x509.Certificate, storage.Frame:
		return // they have tests of their own
	case func(func()), storage.Gauge:
		return // it stays in the process
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(fmt.Sprint("text ", f.next))
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(f.next) - 50)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(uint64(f.next%200 + 1))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(t, v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			stayInBroker := []string{"TimesOnly", "Lookups", "TopicWildcards", "KeepsDefaults", "Holder"}
			if !slices.Contains(stayInBroker, v.Type().Field(i).Name) {
				f.fill(t, v.Field(i))
			}
		}
	case reflect.Array:
		for i := range v.Len() {
			f.fill(t, v.Index(i))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range v.Len() {
			f.fill(t, v.Index(i))
		}
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(t, key)
		f.fill(t, value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Interface: // an error
		v.Set(reflect.ValueOf(fmt.Errorf("%w %d", storage.ErrFull, f.next)))
	default:
		t.Fatalf("nobody knows how to fill %s", v.Type())
	}
}

// sameErrors compares errors by what is found in them, and takes them out.
func sameErrors(t *testing.T, got, want *error) {
	t.Helper()
	if got == nil || want == nil || (*got).Error() != (*want).Error() || !errors.Is(*got, storage.ErrFull) || errors.Is(*got, storage.ErrBusy) {
		t.Errorf("error %v, want %v", *got, *want)
	}
	*got, *want = nil, nil
}

// members are what belongs to each call, as the comments of the calls say.
var members = map[frame.Call]struct{ question, reply []string }{
	frame.Describe: {nil, []string{"Manifest"}}, frame.Open: {[]string{"Contract", "Settings"}, []string{"Opening"}}, frame.Close: {nil, []string{"State"}},
	frame.Authenticate: {[]string{"Attempt"}, []string{"Verdict"}}, frame.Resolve: {[]string{"Account"}, []string{"Account"}},
	frame.Document: {[]string{"Account"}, []string{"Document"}}, frame.Save: {[]string{"Account", "Document", "Origin"}, []string{"Saved"}},
	frame.List: {nil, []string{"Kept"}}, frame.Delete: {[]string{"Document"}, []string{"Deleted"}}, frame.Tick: {},
	frame.Apply: {[]string{"Batches"}, []string{"Applied"}}, frame.Sync: {}, frame.Read: {[]string{"Query"}, nil},
	frame.Logs: {[]string{"Log", "Count"}, []string{"Logs"}}, frame.Documents: {[]string{"From", "To", "Bounded", "Count"}, []string{"Documents"}},
	frame.Check: {[]string{"Cursor", "Count"}, []string{"Slice"}}, frame.Reopen: {nil, []string{"Opening", "Features"}},
	frame.Gauge: {[]string{"Context"}, []string{"Crowded"}}, frame.PrepareCredentials: {[]string{"Settings"}, nil},
}

func TestQuestionsComeBack(t *testing.T) {
	for call, belongs := range members {
		want, got := &frame.Question{Call: call}, &frame.Question{Attempt: new(auth.Attempt), Account: "of the last one"}
		for _, member := range append(belongs.question, "Now") {
			new(filler).fill(t, reflect.ValueOf(want).Elem().FieldByName(member))
		}
		if err := frame.ReadQuestion(frame.AppendQuestion(nil, want), got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got\n%+v, %v, want\n%+v", call, got, err, want)
		}
		if err := frame.ReadQuestion(frame.AppendQuestion(nil, &frame.Question{Call: call}), got); err != nil || !reflect.DeepEqual(got, &frame.Question{Call: call}) {
			t.Errorf("%s: an empty one comes back as %+v, %v", call, got, err)
		}
	}
}

// Others may write fields in any order, and some that nobody here knows. Of several for one value the last counts.
func TestFieldsInAnyOrder(t *testing.T) {
	field := func(number uint32, value string) string {
		head := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, number), uint32(len(value)))
		return string(head) + value
	}
	number := func(n uint64) string { return string(binary.LittleEndian.AppendUint64(nil, n)) }
	id, user, password, token, unknown := field(1, number(7)), field(4, "ann"), field(5, "words"), field(6, "t"), field(1<<31, "?")
	want := &auth.Attempt{ID: 7, User: "ann", Password: "words", Token: "t"}
	for name, fields := range map[string]string{
		"in order":        id + user + password + token + unknown,
		"backwards":       unknown + token + password + user + id,
		"twice, in order": id + field(4, "bob") + user + password + token,
		"twice, in none":  token + field(4, "bob") + password + id + user,
	} {
		body := field(4, fields)
		b := binary.LittleEndian.AppendUint32(nil, uint32(frame.HeaderSize+len(body)))
		b = append(b, frame.Version, byte(frame.Fields), byte(frame.Authenticate), 0, 1, 0, 0, 0, 0, 0, 0, 0)
		var got frame.Question
		if err := frame.ReadQuestion(append(b, body...), &got); err != nil || !reflect.DeepEqual(got.Attempt, want) {
			t.Errorf("%s: got %#v, %v", name, got.Attempt, err)
		}
	}
}

func TestRepliesComeBack(t *testing.T) {
	for call, belongs := range members {
		want, got := new(frame.Reply), new(frame.Reply)
		for _, member := range append(belongs.reply, "Failure") {
			new(filler).fill(t, reflect.ValueOf(want).Elem().FieldByName(member))
		}
		want.Opening.BatchBytes = 0 // only compiled-in drivers set these
		want.Opening.ReadAhead = false
		b := frame.AppendReply(nil, call, want)
		if err := frame.ReadReply(b, call, got); err != nil {
			t.Fatal(err)
		}
		sameErrors(t, &got.Failure, &want.Failure)
		if want.Opening.Unwritable != nil {
			sameErrors(t, &got.Opening.Unwritable, &want.Opening.Unwritable)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got\n%+v, want\n%+v", call, got, want)
		}
		if frame.ReadReply(b, call+1, got) == nil {
			t.Errorf("the answer to %s is taken for one to another call", call)
		}
	}
}

func TestAppealsComeBack(t *testing.T) {
	asked, ruled := new(frame.Appeal), new(frame.Ruling)
	new(filler).fill(t, reflect.ValueOf(asked).Elem())
	new(filler).fill(t, reflect.ValueOf(ruled).Elem())
	asked.Call = frame.Ask
	gotAsked, gotRuled := new(frame.Appeal), new(frame.Ruling)
	err := errors.Join(frame.ReadAppeal(frame.AppendAppeal(nil, asked), gotAsked), frame.ReadRuling(frame.AppendRuling(nil, frame.Ask, ruled), gotRuled))
	if err != nil {
		t.Fatal(err)
	}
	sameErrors(t, &gotRuled.Failure, &ruled.Failure)
	if !reflect.DeepEqual(gotAsked, asked) || !reflect.DeepEqual(gotRuled, ruled) {
		t.Errorf("got\n%+v\n%+v, want\n%+v\n%+v", gotAsked, gotRuled, asked, ruled)
	}
}

func TestPagesComeBack(t *testing.T) {
	var want, got frame.Reply
	want.Page.More, want.Page.Next = true, 9
	for i := range 3 {
		r := storage.Record{Seq: uint64(i) + 7, Time: -4, Payload: []byte("payload")}
		if i == 1 {
			r.Subject, r.Header = []byte("s"), []byte("h")
		}
		r.Sum = storage.RecordSum(&r)
		want.Page.Records = append(want.Page.Records, r)
	}
	b := frame.AppendReply(nil, frame.Read, &want)
	if err := frame.ReadReply(b, frame.Read, &got); err != nil {
		t.Fatal(err)
	}
	clear(b) // the page has memory of its own
	if !reflect.DeepEqual(got.Page.Records, want.Page.Records) || !got.Page.More || got.Page.Next != 9 {
		t.Errorf("got %+v", got.Page)
	}
}

func TestEmptyAllowIsNotNone(t *testing.T) {
	for _, allow := range [][]string{nil, {}, {"a"}} {
		want := frame.Reply{Verdict: auth.Verdict{Identity: &auth.Identity{Permissions: &auth.Permissions{Publish: auth.Subjects{Allow: allow}}}}}
		var got frame.Reply
		if err := frame.ReadReply(frame.AppendReply(nil, frame.Authenticate, &want), frame.Authenticate, &got); err != nil {
			t.Fatal(err)
		}
		if read := got.Verdict.Identity.Permissions.Publish.Allow; !reflect.DeepEqual(read, allow) {
			t.Errorf("%#v comes back as %#v", allow, read)
		}
	}
}

func TestCertificatesComeBack(t *testing.T) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	shown := &auth.Attempt{TLS: &auth.TLSState{PeerCertificates: []*x509.Certificate{certificate}}}
	b := frame.AppendQuestion(nil, &frame.Question{Call: frame.Authenticate, Attempt: shown})
	var got frame.Question
	if err := frame.ReadQuestion(b, &got); err != nil || !bytes.Equal(got.Attempt.TLS.PeerCertificates[0].Raw, der) {
		t.Errorf("got %+v, %v", got.Attempt.TLS, err)
	}
}

func TestErrorsComeBack(t *testing.T) {
	for _, failure := range []error{
		errors.New("no reason"),
		fmt.Errorf("saving: %w", &auth.DocumentError{Account: "A", Invalid: true, Err: errors.New("no signature")}),
		&storage.RefusedError{Number: 4, Op: -1, Kind: storage.Append, Log: storage.LogID{1}, Err: storage.ErrSequence},
		fmt.Errorf("%w: %w", storage.ErrStopped, &storage.DamageError{Range: storage.Range{First: 1, Last: 2}, Why: "sum"}),
		errors.ErrUnsupported,
	} {
		var got frame.Reply
		if err := frame.ReadReply(frame.AppendReply(nil, frame.Save, &frame.Reply{Failure: failure}), frame.Save, &got); err != nil {
			t.Fatal(err)
		}
		if got.Failure.Error() != failure.Error() {
			t.Errorf("%q comes back as %q", failure, got.Failure)
		}
		for _, kind := range []error{errors.ErrUnsupported, storage.ErrSequence, storage.ErrStopped, storage.ErrBusy} {
			if errors.Is(got.Failure, kind) != errors.Is(failure, kind) {
				t.Errorf("%q: is %q: %t", failure, kind, errors.Is(got.Failure, kind))
			}
		}
		checkAs[*auth.DocumentError](t, failure, got.Failure)
		checkAs[*storage.RefusedError](t, failure, got.Failure)
		checkAs[*storage.DamageError](t, failure, got.Failure)
	}
}

func checkAs[E error](t *testing.T, want, got error) {
	t.Helper()
	var original, read E
	if errors.As(want, &original) != errors.As(got, &read) {
		t.Errorf("%q: %T is lost, or found", want, read)
	} else if fmt.Sprint(original) != fmt.Sprint(read) {
		t.Errorf("%q comes back as %q", original, read)
	}
}

func FuzzReadQuestion(f *testing.F) {
	f.Add(frame.AppendQuestion(nil, &frame.Question{Call: frame.Authenticate, Attempt: &auth.Attempt{User: "u"}}))
	f.Add(frame.AppendQuestion(nil, &frame.Question{Call: frame.Apply, Batches: []storage.Batch{{Number: 1, Ops: []storage.Op{{Records: []storage.Record{{Seq: 1}}}}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		var read, again frame.Question
		if frame.ReadQuestion(b, &read) != nil {
			return
		}
		if err := frame.ReadQuestion(frame.AppendQuestion(nil, &read), &again); err != nil || !reflect.DeepEqual(read, again) {
			t.Errorf("%+v comes back as %+v, %v", read, again, err)
		}
	})
}

func FuzzReadReply(f *testing.F) {
	var page storage.Frame
	page.Add(&storage.Record{Seq: 1, Subject: []byte("s")}, storage.AllFields)
	add := func(call frame.Call, r *frame.Reply) { f.Add(uint16(call), frame.AppendReply(nil, call, r)) }
	add(frame.Read, &frame.Reply{Failure: storage.ErrBusy, Page: page})
	add(frame.Logs, &frame.Reply{Logs: []storage.LogInfo{{Label: "l"}}})
	add(frame.Resolve, &frame.Reply{Account: &auth.Account{Exports: []auth.Export{{Subject: "a"}}}})
	add(frame.Authenticate, &frame.Reply{Verdict: auth.Verdict{Detail: "d"}})
	f.Fuzz(func(t *testing.T, number uint16, b []byte) {
		call := frame.Call(number)
		var read, again frame.Reply
		if frame.ReadReply(b, call, &read) != nil {
			return
		}
		once := frame.AppendReply(nil, call, &read)
		if err := frame.ReadReply(once, call, &again); err != nil || !bytes.Equal(once, frame.AppendReply(nil, call, &again)) {
			t.Errorf("%+v comes back as %+v, %v", read, again, err)
		}
	})
}
