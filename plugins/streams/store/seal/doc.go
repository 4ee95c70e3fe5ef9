// Package seal encrypts a store's data above the driver. The driver sees only the log, sequence, time and size of a
// record, and the revision and size of a document.
//
// Each store has its own random secrets. They are kept in one document, the envelope, which is encrypted with the
// configured [Master] key. All other keys are derived from the secrets. Rotating the master key rewrites the envelope
// and adds a secret for new data; existing data stays readable.
//
// The envelope reveals a wrong master key as soon as the store is opened. Keys are derived per 4 million sequences and
// per document, so random 12-byte nonces suffice. Both ciphers add 39 bytes per record, so plain sizes are known
// without decrypting.
package seal
