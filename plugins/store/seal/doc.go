// Package seal encrypts a store's data above the driver. The driver sees only the log, sequence, time and size of a
// record, and the revision and size of a document.
//
// Each store has its own random secrets. They are kept in one document, the envelope, which is encrypted with the
// configured [Master] key. All other keys are derived from the secrets. Rotating the master key rewrites the envelope
// and adds a secret for new data; existing data stays readable.
package seal
