package accountserver

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// made is an account with a JWT issued at some second.
func made(t *testing.T, account nkeys.KeyPair, name string) *document {
	t.Helper()
	public, err := account.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	claims := jwt.NewAccountClaims(public)
	claims.Name = name
	text, err := claims.Encode(account)
	if err != nil {
		t.Fatal(err)
	}
	d, err := readDocument(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func newAccount(t *testing.T) nkeys.KeyPair {
	t.Helper()
	account, err := nkeys.CreateAccount()
	if err != nil {
		t.Fatal(err)
	}
	return account
}

// The folder of an account that nsc renames is there under both names for a moment, and
// it is not known which of them is looked at first.
func TestRenamedAccount(t *testing.T) {
	root := t.TempDir()
	d := made(t, newAccount(t), "A")
	before, after := filepath.Join(root, "accounts", "A", "A.jwt"), filepath.Join(root, "accounts", "B", "B.jwt")
	for _, order := range [][]string{{before, after}, {after, before}} {
		if err := writeFile(before, d.text); err != nil {
			t.Fatal(err)
		}
		s, err := openStore(&Store{NSC: root})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.refresh(before); got == nil || err != nil {
			t.Fatal(got, err)
		}
		if err := writeFile(after, d.text); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(before); err != nil {
			t.Fatal(err)
		}
		for _, path := range order {
			if _, err := s.refresh(path); err != nil {
				t.Error(err)
			}
		}
		if s.load(d.key) == nil || len(s.known()) != 1 {
			t.Errorf("in the order %v: %v", order, s.known())
		}
	}
}

func TestMergeTakesNewer(t *testing.T) {
	s, err := openStore(&Store{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	account := newAccount(t)
	first, second := made(t, account, "first"), made(t, account, "second")
	first.issued, second.issued = 1, 2
	for _, step := range []struct {
		d    *document
		want bool
	}{{first, true}, {first, false}, {second, true}, {first, false}} {
		if took, err := s.merge(step.d); took != step.want || err != nil {
			t.Errorf("took %s: %t, %v", step.d.id, took, err)
		}
	}
	if err := s.save(first); err != errOlder || s.load(first.key) != second {
		t.Errorf("what is sent overrules what is newer: %v", err)
	}
	if s.hash() != second.sum {
		t.Error("the hash of one JWT is not its sum")
	}
	if err := s.expire(time.Now()); err != nil || len(s.list()) != 1 {
		t.Errorf("what never expires is removed: %v", err)
	}
}

func TestMergeOfTheSameSecondTakesMoreRevocations(t *testing.T) {
	t.Parallel()
	account := newAccount(t)
	for _, id := range []string{"same", "other"} {
		s, err := openStore(&Store{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		plain, revoking := made(t, account, "plain"), made(t, account, "revoking")
		plain.id, revoking.id = "same", id
		revoking.issued = plain.issued
		revoking.revocations = jwt.RevocationList{jwt.All: 1}
		for _, d := range []*document{plain, revoking, plain} {
			if _, err := s.merge(d); err != nil {
				t.Fatal(err)
			}
		}
		if s.load(plain.key) != revoking {
			t.Errorf("with the %s ID, the revocation is lost", id)
		}
	}
}

func TestSaveReplacesAFutureDatedJWTAndAnIgnoredFile(t *testing.T) {
	t.Parallel()
	s, err := openStore(&Store{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	account := newAccount(t)
	future, current := made(t, account, "future"), made(t, account, "current")
	future.issued = time.Now().Add(time.Hour).Unix()
	path := s.file(current.key)
	if err := errors.Join(s.save(future), s.save(current), writeFile(path, future.text), s.save(current)); err != nil {
		t.Fatal(err)
	}
	if text, err := readJWT(path); text != current.text {
		t.Errorf("the file has %q, %v", text, err)
	}
}

func TestOlderFileStaysIgnoredAfterAReload(t *testing.T) {
	t.Parallel()
	options := &Store{Dir: t.TempDir()}
	previous, err := openStore(options)
	if err != nil {
		t.Fatal(err)
	}
	account := newAccount(t)
	older, newer := made(t, account, "older"), made(t, account, "newer")
	newer.issued++
	path := previous.file(newer.key)
	next, err := openStore(options)
	if err := errors.Join(err, previous.save(newer), writeFile(path, older.text)); err != nil {
		t.Fatal(err)
	}
	next.inherit(previous)
	if _, err := next.refresh(path); !errors.Is(err, errOlder) || next.load(newer.key) != newer {
		t.Errorf("got %+v, %v", next.load(newer.key), err)
	}
}

func TestPostOfTheSameSecondUndoesNoEdit(t *testing.T) {
	t.Parallel()
	options, account := &Store{Dir: t.TempDir()}, newAccount(t)
	var versions []*document
	for len(versions) < 3 || versions[0].issued != versions[2].issued {
		versions = []*document{made(t, account, "first"), made(t, account, "second"), made(t, account, "third")}
	}
	for i, d := range versions {
		s, err := openStore(options) // as after a restart
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.refresh(s.file(d.key))
		if err := errors.Join(err, s.post(d), s.post(d)); err != nil {
			t.Fatal(err)
		}
		for j, earlier := range versions[:i] {
			if err := s.post(earlier); !errors.Is(err, errOlder) || s.load(d.key).sum != d.sum {
				t.Fatalf("version %d after version %d: %v", j, i, err)
			}
		}
	}
}
