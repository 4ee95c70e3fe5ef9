package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/auth"
)

var (
	errNoMatch  = errors.New("no certificate in the store matches cert_match")
	errNoCAs    = errors.New("no certificate in the stores matches ca_certs_match")
	errMatching = errors.New("cert_match_by must be issuer, subject or thumbprint")
)

const (
	certificateEncoding = windows.X509_ASN_ENCODING | windows.PKCS_7_ASN_ENCODING
	// personal is the store that holds certificates with their keys.
	personal = "MY"
)

// authorityStores are where Windows keeps certificates of authorities.
var authorityStores = []string{"ROOT", "AuthRoot", "CA"}

// matching maps the values of cert_match_by to the search types of Windows.
var matching = map[string]uint32{
	"issuer":     windows.CERT_FIND_ISSUER_STR,
	"subject":    windows.CERT_FIND_SUBJECT_STR,
	"thumbprint": windows.CERT_FIND_HASH_STR,
}

// loadStored returns the certificate that a tls block selects from a Windows store, and its authorities, or nil for the
// system's. The private key stays in Windows.
func loadStored(s *config.CertStore) (tls.Certificate, *x509.CertPool, error) {
	by, ok := matching[strings.ToLower(s.MatchBy)]
	if !ok {
		return tls.Certificate{}, nil, errMatching
	}
	location := uint32(windows.CERT_SYSTEM_STORE_CURRENT_USER)
	if strings.EqualFold(s.Name, "WindowsLocalMachine") {
		location = windows.CERT_SYSTEM_STORE_LOCAL_MACHINE
	}
	certificate, err := findPersonal(location, by, s)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	authorities, err := findAuthorities(location, s.CAs)
	return certificate, authorities, err
}

func findPersonal(location, by uint32, s *config.CertStore) (tls.Certificate, error) {
	var found tls.Certificate
	err := search(location, personal, by, s.Match, func(context *windows.CertContext) (done bool, err error) {
		leaf, err := parse(context)
		if err != nil {
			return false, err
		}
		if now := time.Now(); s.SkipInvalid && (now.Before(leaf.NotBefore) || now.After(leaf.NotAfter)) {
			return false, nil
		}
		key, err := acquireKey(context, leaf.PublicKey)
		if err != nil {
			return false, fmt.Errorf("the key of the certificate %s in the store: %w",
				auth.DistinguishedName(leaf.Subject), err)
		}
		found = tls.Certificate{
			Certificate: append([][]byte{leaf.Raw}, intermediates(leaf)...), PrivateKey: key, Leaf: leaf,
		}
		return true, nil
	})
	if err == nil && found.Leaf == nil {
		err = errNoMatch
	}
	return found, err
}

// intermediates returns the chain between a certificate and its root, as far as Windows knows it.
func intermediates(leaf *x509.Certificate) [][]byte {
	chains, err := leaf.Verify(x509.VerifyOptions{KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	if err != nil || len(chains[0]) < 2 {
		return nil
	}
	var links [][]byte
	for _, link := range chains[0][1 : len(chains[0])-1] {
		links = append(links, link.Raw)
	}
	return links
}

func findAuthorities(location uint32, subjects []string) (*x509.CertPool, error) {
	if len(subjects) == 0 {
		return nil, nil
	}
	pool, empty := x509.NewCertPool(), true
	for _, store := range authorityStores {
		for _, subject := range subjects {
			err := search(location, store, windows.CERT_FIND_SUBJECT_STR, subject,
				func(context *windows.CertContext) (done bool, err error) {
					authority, err := parse(context)
					if err == nil && authority.IsCA {
						pool.AddCert(authority)
						empty = false
					}
					return false, err
				})
			if err != nil {
				return nil, err
			}
		}
	}
	if empty {
		return nil, errNoCAs
	}
	return pool, nil
}

// search calls visit with each matching certificate of a store, until it is done or fails. The context is valid only
// during that call.
func search(
	location uint32, name string, by uint32, text string, visit func(*windows.CertContext) (done bool, err error),
) error {
	storeName, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return err
	}
	match, err := windows.UTF16PtrFromString(text)
	if err != nil {
		return err
	}
	flags := location | windows.CERT_STORE_READONLY_FLAG | windows.CERT_STORE_OPEN_EXISTING_FLAG
	store, err := windows.CertOpenStore(windows.CERT_STORE_PROV_SYSTEM, 0, 0, flags, uintptr(unsafe.Pointer(storeName)))
	if errors.Is(err, windows.ERROR_FILE_NOT_FOUND) {
		return nil // a store may not exist until something is put in it
	}
	if err != nil {
		return fmt.Errorf("the certificate store %s cannot be opened: %w", name, err)
	}
	defer windows.CertCloseStore(store, 0)
	var context *windows.CertContext
	for {
		// This frees the previous context.
		context, err = windows.CertFindCertificateInStore(store, certificateEncoding, 0, by, unsafe.Pointer(match),
			context)
		if errors.Is(err, windows.Errno(windows.CRYPT_E_NOT_FOUND)) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("searching the certificate store %s: %w", name, err)
		}
		done, err := visit(context)
		if done || err != nil {
			return errors.Join(err, windows.CertFreeCertificateContext(context))
		}
	}
}

func parse(context *windows.CertContext) (*x509.Certificate, error) {
	return x509.ParseCertificate(slices.Clone(unsafe.Slice(context.EncodedCert, context.Length)))
}
