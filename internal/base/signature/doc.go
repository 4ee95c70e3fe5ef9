// Package signature verifies keyed cosign signatures of a module with plain ECDSA.
//
// cosign signs either the module itself (sign-blob) or a payload that names the digest of an OCI manifest (sign). In
// the second case a [Signature] carries the payload and the manifests, so a server can follow the digests from the
// signed bytes to the module without a registry, and without trusting the client that pulled it.
//
// Certificates, timestamps and transparency log entries are ignored: a configured key is the only root of trust.
package signature
