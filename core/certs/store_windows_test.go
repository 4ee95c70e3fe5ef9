package certs

import (
	"errors"
	"testing"

	"golang.org/x/sys/windows"

	"github.com/trellismq/trellis/core/config"
)

const nobody = "no certificate has this subject 7c1e5d"

func TestStoreWithoutMatch(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		store config.CertStore
		want  error
	}{
		{config.CertStore{Name: "WindowsCurrentUser", MatchBy: "subject", Match: nobody}, errNoMatch},
		{config.CertStore{Name: "windowslocalmachine", MatchBy: "Issuer", Match: nobody}, errNoMatch},
		{config.CertStore{Name: "WindowsCurrentUser", Match: nobody}, errMatching},
	} {
		if _, _, err := loadStored(&test.store); !errors.Is(err, test.want) {
			t.Errorf("%+v: %v", test.store, err)
		}
	}
}

func TestStoreThatDoesNotExistIsEmpty(t *testing.T) {
	t.Parallel()
	visit := func(*windows.CertContext) (bool, error) { return true, errors.New("it has a certificate") }
	for _, location := range []uint32{windows.CERT_SYSTEM_STORE_CURRENT_USER, windows.CERT_SYSTEM_STORE_LOCAL_MACHINE} {
		if err := search(location, "Absent7c1e5d", windows.CERT_FIND_SUBJECT_STR, "", visit); err != nil {
			t.Errorf("absent store in location %#x: %v", location, err)
		}
		if _, err := findAuthorities(location, []string{nobody}); !errors.Is(err, errNoCAs) {
			t.Errorf("authorities in location %#x: %v", location, err)
		}
	}
}
