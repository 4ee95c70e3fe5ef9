package proto_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	wire "google.golang.org/protobuf/proto"
)

// filler gives every member of a value something that is not zero, so that a member which
// does not cross is noticed.
type filler struct {
	certificate *x509.Certificate
	n           int
}

func (f *filler) fill(v reflect.Value) {
	f.n++
	switch v.Interface().(type) {
	case time.Time:
		v.Set(reflect.ValueOf(time.Unix(int64(f.n), 5).UTC()))
		return
	case netip.AddrPort:
		v.Set(reflect.ValueOf(netip.MustParseAddrPort("[::1]:4222")))
		return
	case *x509.Certificate:
		v.Set(reflect.ValueOf(f.certificate))
		return
	case auth.Outcome:
		v.Set(reflect.ValueOf(auth.Reject))
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(fmt.Sprint("text ", f.n))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(f.n))
	case reflect.Uint64, reflect.Uint32, reflect.Uint16:
		v.SetUint(uint64(f.n))
	case reflect.Uint8:
		v.SetUint(2)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		f.fill(key)
		f.fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.Pointer:
		if f.n > 500 { // a verdict holds an identity, and so on
			return
		}
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			setByBroker := []string{"Lookups", "TopicWildcards", "KeepsDefaults", "Holder"}
			if !slices.Contains(setByBroker, v.Type().Field(i).Name) {
				f.fill(v.Field(i))
			}
		}
	default:
		panic("no value for " + v.Type().String())
	}
}

func certificate(t *testing.T) *x509.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	raw, err := x509.CreateCertificate(nil, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// crossed is m as the other side gets it.
func crossed[M wire.Message](t *testing.T, m M) M {
	t.Helper()
	bytes, err := wire.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	other := m.ProtoReflect().New().Interface().(M)
	if err := wire.Unmarshal(bytes, other); err != nil {
		t.Fatal(err)
	}
	return other
}

func TestEveryMemberCrosses(t *testing.T) {
	f := &filler{certificate: certificate(t)}
	t.Run("attempt", func(t *testing.T) {
		var want auth.Attempt
		f.fill(reflect.ValueOf(&want).Elem())
		got, err := proto.DecodeAttempt(crossed(t, proto.EncodeAttempt(&want)))
		if err != nil || !reflect.DeepEqual(got, &want) {
			t.Errorf("%v\ngot  %+v\nwant %+v", err, *got.Judged, *want.Judged)
		}
	})
	t.Run("verdict", func(t *testing.T) {
		var want auth.Verdict
		f.fill(reflect.ValueOf(&want).Elem())
		got, err := proto.DecodeVerdict(crossed(t, proto.EncodeVerdict(&want, nil)))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%v\ngot  %+v\nwant %+v", err, got, want)
		}
	})
	t.Run("account", func(t *testing.T) {
		var want auth.Account
		f.fill(reflect.ValueOf(&want).Elem())
		if got := proto.DecodeAccount(crossed(t, proto.EncodeAccount(&want))); !reflect.DeepEqual(got, &want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
	})
}

func TestAbsentIsAbsent(t *testing.T) {
	if got, err := proto.DecodeAttempt(crossed(t, proto.EncodeAttempt(&auth.Attempt{}))); err != nil || !reflect.DeepEqual(got, &auth.Attempt{}) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, s := range []auth.Subjects{{}, {Allow: []string{}}, {Allow: []string{"a"}}, {Deny: []string{"a"}}} {
		v := auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{Permissions: &auth.Permissions{Publish: s}}}
		if got, err := proto.DecodeVerdict(crossed(t, proto.EncodeVerdict(&v, nil))); err != nil || !reflect.DeepEqual(got, v) {
			t.Errorf("%#v became %#v, %v", s, got.Identity.Permissions.Publish, err)
		}
	}
}

// An answer without an outcome, or with an unknown one, is an error and never "not mine".
func TestAnswersThatSayNothing(t *testing.T) {
	for _, m := range []*pluginpb.Verdict{nil, {}, {Outcome: 17}} {
		if v, err := proto.DecodeVerdict(m); err == nil {
			t.Errorf("%v is the verdict %+v", m, v)
		}
	}
	for outcome := auth.NotMine; outcome <= auth.Reject; outcome++ {
		if v, err := proto.DecodeVerdict(proto.EncodeVerdict(&auth.Verdict{Outcome: outcome}, nil)); err != nil || v.Outcome != outcome {
			t.Errorf("%s became %s, %v", outcome, v.Outcome, err)
		}
	}
}

func TestErrorsKeepTheirMeaning(t *testing.T) {
	for _, sentinel := range []error{
		errors.ErrUnsupported, auth.ErrUnknownAccount, auth.ErrAccountExpired, host.ErrNotGranted, host.ErrClosed, host.ErrNoAccount,
	} {
		err := fmt.Errorf("asked for A: %w", sentinel)
		if got := proto.DecodeFailure(crossed(t, proto.EncodeFailure(err))); !errors.Is(got, sentinel) || got.Error() != err.Error() {
			t.Errorf("%v became %v", err, got)
		}
	}
	wrong := &auth.DocumentError{Account: "A", Invalid: true, Err: errors.New("expired")}
	var document *auth.DocumentError
	if got := proto.DecodeFailure(proto.EncodeFailure(wrong)); !errors.As(got, &document) || document.Account != "A" || !document.Invalid || got.Error() != "expired" {
		t.Errorf("%v became %v", wrong, got)
	}
	if err := proto.DecodeFailure(proto.EncodeFailure(errors.New("a\xff"))); err.Error() != "a\uFFFD" {
		t.Errorf("got %q", err)
	}
	if proto.DecodeFailure(proto.EncodeFailure(nil)) != nil {
		t.Error("no error became one")
	}
}
