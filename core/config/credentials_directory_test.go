package config

import (
	"path/filepath"
	"testing"
)

func TestSecretIsReadFromTheCredentialsDirectory(t *testing.T) {
	t.Parallel()
	credentials := filepath.Dir(setup{"pin": "1234\n"}.write(t, "token", "s3cret\n"))
	s := setup{"$CREDENTIALS_DIRECTORY": credentials, "$EMPTY": "", "local/token": "other"}
	for _, main := range []string{"c.conf", "c.toml"} {
		const inPath = ":2:1: in the path of a file: variable "
		s.check(t, main, map[string]string{
			expanding + `x = "${file:${CREDENTIALS_DIRECTORY}/token}"`:        `{"x":"s3cret"}`,
			expanding + `x = "${file:${CREDENTIALS_DIRECTORY}/pin}"`:          `{"x":1234}`,
			expanding + `x = "u:${url:file:${CREDENTIALS_DIRECTORY}/token}@"`: `{"x":"u:s3cret@"}`,
			expanding + `x = "${file:${UNSET:-local}/token}"`:                 `{"x":"other"}`,
			expanding + `x = "${file:${UNSET}/token}"`:                        main + inPath + "UNSET is not set",
			expanding + `x = "${file:${EMPTY}local/token}"`:                   main + inPath + "EMPTY is empty",
		})
	}
}
