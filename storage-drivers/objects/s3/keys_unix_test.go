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
