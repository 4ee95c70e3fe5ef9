package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"math/big"
	"runtime"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	ncrypt           = windows.NewLazySystemDLL("ncrypt.dll")
	ncryptSignHash   = ncrypt.NewProc("NCryptSignHash")
	ncryptFreeObject = ncrypt.NewProc("NCryptFreeObject")
)

// Flags and structures of NCryptSignHash, as bcrypt.h has them.
const (
	padPKCS1 = 0x2
	padPSS   = 0x8
	silent   = windows.CRYPT_ACQUIRE_SILENT_FLAG // never shows a prompt
)

type pkcs1Padding struct{ algorithm *uint16 }

type pssPadding struct {
	algorithm *uint16
	salt      uint32 // bytes
}

// storedKey is a private key in Windows. It can sign, but cannot be read.
type storedKey struct {
	handle windows.Handle
	public crypto.PublicKey
}

var errNotOurs = errors.New("the key handle is not owned by the caller")

// acquireKey returns the key of a certificate in a store. Its handle is freed when the key is garbage collected.
func acquireKey(context *windows.CertContext, public crypto.PublicKey) (*storedKey, error) {
	var handle windows.Handle
	var spec uint32
	var ours bool
	err := windows.CryptAcquireCertificatePrivateKey(context, windows.CRYPT_ACQUIRE_ONLY_NCRYPT_KEY_FLAG|silent, nil,
		&handle, &spec, &ours)
	if err != nil {
		return nil, err
	}
	if !ours {
		return nil, errNotOurs
	}
	key := &storedKey{handle: handle, public: public}
	runtime.AddCleanup(key, func(h windows.Handle) { ncryptFreeObject.Call(uintptr(h)) }, handle)
	return key, nil
}

// Public implements crypto.Signer.
func (k *storedKey) Public() crypto.PublicKey { return k.public }

// Sign implements crypto.Signer for keys on elliptic curves and RSA keys.
func (k *storedKey) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	defer runtime.KeepAlive(k)
	switch k.public.(type) {
	case *ecdsa.PublicKey:
		raw, err := k.sign(digest, nil, 0)
		if err != nil {
			return nil, err
		}
		half := len(raw) / 2
		return asn1.Marshal(struct{ R, S *big.Int }{
			new(big.Int).SetBytes(raw[:half]), new(big.Int).SetBytes(raw[half:]),
		})
	case *rsa.PublicKey:
		algorithm, err := hashName(opts.HashFunc())
		if err != nil {
			return nil, err
		}
		if pss, ok := opts.(*rsa.PSSOptions); ok {
			salt := pss.SaltLength
			if salt == rsa.PSSSaltLengthEqualsHash || salt == rsa.PSSSaltLengthAuto {
				salt = opts.HashFunc().Size()
			}
			return k.sign(digest, unsafe.Pointer(&pssPadding{algorithm, uint32(salt)}), padPSS)
		}
		return k.sign(digest, unsafe.Pointer(&pkcs1Padding{algorithm}), padPKCS1)
	}
	return nil, fmt.Errorf("keys of type %T in certificate stores are not supported", k.public)
}

// hashName returns the Windows name of a hash function.
func hashName(h crypto.Hash) (*uint16, error) {
	names := map[crypto.Hash]string{
		crypto.SHA1: "SHA1", crypto.SHA256: "SHA256", crypto.SHA384: "SHA384", crypto.SHA512: "SHA512",
	}
	name, ok := names[h]
	if !ok {
		return nil, fmt.Errorf("certificate stores do not sign with %s", h)
	}
	return windows.UTF16PtrFromString(name)
}

// sign asks for the size of the signature first, then for the signature.
func (k *storedKey) sign(digest []byte, padding unsafe.Pointer, flags uint32) ([]byte, error) {
	var signature []byte
	for range 2 {
		var size uint32
		status, _, _ := ncryptSignHash.Call(uintptr(k.handle), uintptr(padding),
			uintptr(unsafe.Pointer(unsafe.SliceData(digest))), uintptr(len(digest)),
			uintptr(unsafe.Pointer(unsafe.SliceData(signature))), uintptr(len(signature)),
			uintptr(unsafe.Pointer(&size)), uintptr(flags|silent))
		if status != 0 {
			return nil, fmt.Errorf("signing with a key of the certificate store: %w", windows.Errno(status))
		}
		if signature == nil {
			signature = make([]byte, size)
		} else {
			signature = signature[:size]
		}
	}
	return signature, nil
}
