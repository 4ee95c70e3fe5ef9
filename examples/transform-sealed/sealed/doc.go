// Package sealed is an example transform that encrypts payloads on publish and decrypts them on delivery, so that
// streams, backups and other servers hold only ciphertext.
package sealed
