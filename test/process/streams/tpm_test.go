package streams

import "testing"

func TestServerWarnsThatATPMBlockEncryptsNothing(t *testing.T) {
	t.Parallel()
	s, _ := start(t, `jetstream { store_dir: store, tpm { keys_file: keys, encryption_password: secret } }`)
	s.WaitForAt("WRN", "tpm has no effect and encrypts nothing")
}
