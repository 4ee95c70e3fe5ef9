package certnames

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"slices"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
)

func certificateOf(tb testing.TB, subject ...string) *x509.Certificate {
	return certstest.NewAuthority(tb, "names").Issue(tb, certstest.Named(subject...)).Certificate.Leaf
}

func found(cert *x509.Certificate, users ...string) []string {
	return NewIndex(users, func(name string) string { return name }).Find(cert, func(string) bool { return true })
}

func TestEverySpellingNamesItsCertificateAndNoOther(t *testing.T) {
	t.Parallel()
	const email, dc, uid = "1.2.840.113549.1.9.1=", "0.9.2342.19200300.100.1.25=", "0.9.2342.19200300.100.1.1="
	for _, test := range []struct{ subject, other, users []string }{
		{[]string{"emailAddress=a@b", "CN=s", "O=A"}, []string{"emailAddress=a@c", "CN=s", "O=A"},
			[]string{"CN=s,O=A," + email + "#0c03614062", "CN=s,O=A," + email + "a@b"}},
		{[]string{"emailAddress=a@b", "CN=s", "O=A"}, []string{"emailAddress=a@b", "CN=s", "O=A", "C=US"},
			[]string{"CN=s,O=A"}},
		{[]string{"UID=7"}, []string{"UID=#130137"}, []string{uid + "#130137", uid + "7"}},
		{[]string{"CN=s", "DC=a", "DC=b"}, []string{"CN=s", "DC=b,DC=a"}, []string{
			"CN=s," + dc + "#130161," + dc + "#130162", "CN=s," + dc + "a," + dc + "b",
			"CN=s,DC=a,DC=b", "CN=s,DC=b,DC=a", "dc=b, dc=a, cn=s",
		}},
		{[]string{"CN=s", "OU=b", "OU=a"}, []string{"CN=s", "OU=a", "OU=b"}, []string{"CN=s,OU=a+OU=b"}},
		{[]string{"CN=s", "O=A"}, []string{"CN=s,O=A"}, []string{"CN=s,O=A", "O=A,CN=s"}},
	} {
		own, other := certificateOf(t, test.subject...), certificateOf(t, test.other...)
		for _, user := range test.users {
			if !slices.Equal(found(own, user), []string{user}) {
				t.Errorf("%q does not name %s", test.subject, user)
			}
			if found(other, user) != nil {
				t.Errorf("%q names %s", test.other, user)
			}
		}
	}
}

func TestACertificateWithItsOwnUserDoesNotNameASharedOne(t *testing.T) {
	t.Parallel()
	const shared, own = "CN=s", "CN=s,0.9.2342.19200300.100.1.1=#130137"
	for uid, want := range map[string]string{"UID=7": own, "UID=8": shared} {
		if got := found(certificateOf(t, uid, "CN=s"), shared, own); !slices.Equal(got, []string{want}) {
			t.Errorf("%s names %q, want %s", uid, got, want)
		}
	}
}

func TestAValueThatIsNotTextIsNeverDropped(t *testing.T) {
	t.Parallel()
	cert := new(x509.Certificate)
	cert.Subject.FillFromRDNSequence(&pkix.RDNSequence{
		{{Type: asn1.ObjectIdentifier{2, 5, 4, 11}, Value: 7}}, {{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "s"}},
	})
	const own = "CN=s,2.5.4.11=#020107"
	if got := found(cert, "CN=s", own); !slices.Equal(got, []string{own}) {
		t.Errorf("it names %q", got)
	}
}
