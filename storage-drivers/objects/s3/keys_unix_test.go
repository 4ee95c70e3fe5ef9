//go:build unix

package s3

import (
	"strings"
	"testing"
	"time"
)

func TestCredentialProcessThatHangsIsEndedAndNamed(t *testing.T) {
	t.Parallel()
	_, err := runCredentialProcess([]string{"sleep", "3600"}, 10*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "credential_process has not finished") {
		t.Errorf("error %v", err)
	}
}

func TestCredentialProcessMayPrintItsExpirationInTheUsualForms(t *testing.T) {
	t.Parallel()
	run := func(expiration string) (time.Time, error) {
		output := `{"Version": 1, "AccessKeyId": "k", "SecretAccessKey": "s", "Expiration": ` + expiration + `}`
		provider, err := runCredentialProcess([]string{"echo", output}, time.Minute)
		if err != nil {
			return time.Time{}, err
		}
		value, err := provider.RetrieveWithCredContext(nil)
		return value.Expiration, err
	}
	want := time.Date(2031, 2, 3, 4, 5, 0, 0, time.UTC)
	for _, text := range []string{
		"2031-02-03T04:05:00Z", "2031-02-03T04:05:00+0000", "2031-02-03T05:35:00.000+0130", "2031-02-02T23:05:00-05",
		"2031-02-03 04:05:00+00:00", "2031-02-03T04:05:00UTC", "2031-02-03 04:05:00 UTC", "2031-02-03t04:05:00z",
		"2031-02-03 05:05:00 +0100", "2031-02-03T04:05Z", "20310203T040500Z", "2031-02-03T04:05:00,000000000+00:00",
		"Mon, 03 Feb 2031 04:05:00 GMT", "Mon, 3 Feb 2031 05:05:00 +0100", "Mon Feb  3 04:05:00 UTC 2031",
	} {
		if got, err := run(`"` + text + `"`); err != nil || !got.Equal(want) {
			t.Errorf("%s gives %v, %v", text, got, err)
		}
	}
	if got, err := run("null"); err != nil || !got.IsZero() {
		t.Errorf("null gives %v, %v", got, err)
	}
	for _, value := range []string{
		`"2031-02-03T04:05:00"`, `"2031-02-03"`, `"Mon, 03 Feb 2031 04:05:00 PST"`, `"soon"`, `""`, "1927857900",
	} {
		if _, err := run(value); err == nil || !strings.Contains(err.Error(), "Expiration") {
			t.Errorf("%s gives the error %v", value, err)
		}
	}
}
